// Package kvstoretest starts throwaway nodes for tests. kvstore-server must be on the PATH.
package kvstoretest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore.internal/kvstore"
)

// NewClient returns a client of a new, empty node. Both end with the test.
func NewClient(t testing.TB) *kvstore.Client {
	t.Helper()
	return connect(t, StartNode(t), 0)
}

// StartNode returns the URL of a new, empty node, which ends with the test.
func StartNode(t testing.TB) string {
	t.Helper()
	ports := freePorts(t)
	node := exec.Command("kvstore-server", "--bootstrap", "--node-id=test",
		"--data-dir="+filepath.Join(t.TempDir(), "data"), fmt.Sprint("--http-port=", ports[0]),
		fmt.Sprint("--bind-address=127.0.0.1:", ports[1]))
	node.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "KVSTORE_") })
	var log bytes.Buffer
	node.Stderr = &log
	if err := node.Start(); err != nil {
		t.Fatalf("%v: install it, or add build/bin to the PATH", err)
	}
	running, exited := context.WithCancel(context.Background())
	go func() {
		_ = node.Wait()
		exited()
	}()
	stop := func() {
		_ = node.Process.Kill()
		<-running.Done()
	}
	t.Cleanup(stop)
	url := fmt.Sprint("http://127.0.0.1:", ports[0])
	if _, err := connect(t, url, time.Minute).Count(running, ""); err != nil {
		stop()
		t.Fatalf("kvstore-server did not start: %v\n%s", err, &log)
	}
	return url
}

func connect(t testing.TB, url string, timeout time.Duration) *kvstore.Client {
	client, err := kvstore.New(kvstore.Config{Servers: []string{url}, Timeout: timeout, IgnoreEnvironment: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func freePorts(t testing.TB) (ports [2]int) {
	for i := range ports {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		ports[i] = listener.Addr().(*net.TCPAddr).Port
	}
	return ports
}
