package tests

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"kvstore/operator/internal/kvstore"
	"kvstore/operator/internal/objects"
	"kvstore/operator/tests/bed"
)

// user calls a cluster as root through its Service. After a failure, it connects again with the current certificates.
type user struct {
	site
	http     *http.Client
	address  string
	clusters map[string]bool // the ids of all that have served it
}

func (s site) newUser() *user { return &user{site: s, clusters: map[string]bool{}} }

func (u *user) connect() error {
	var secret corev1.Secret
	var service corev1.Service
	read := func(suffix string, object client.Object) error {
		return kube.Cache.Get(ctx, client.ObjectKey{Namespace: u.namespace, Name: u.name + suffix}, object)
	}
	if read("-root", &secret) != nil && read("-root-tls", &secret) != nil || read("", &service) != nil {
		return errors.New("the Secret or the Service is missing")
	}
	root, cas := objects.Credentials(&secret)
	u.http = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: root.ClientConfig(cas, u.name)}}
	u.address = service.Spec.ClusterIP
	return nil
}

func hostPort(address string) string { return net.JoinHostPort(address, "8081") }

func (u *user) call(method, path, body string, result any) (err error) {
	if u.http == nil {
		if err := u.connect(); err != nil {
			return err
		}
	}
	defer func() {
		if err != nil {
			u.http.CloseIdleConnections()
			u.http = nil
		}
	}()
	request := bed.Must(http.NewRequest(method, "https://"+hostPort(u.address)+"/api/v1"+path, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response, err := u.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		return errors.Join(err, fmt.Errorf("%s %s: %s", method, path, text))
	}
	u.clusters[response.Header.Get("X-Kvstore-Cluster")] = true
	return json.Unmarshal(text, cmp.Or(result, any(new(any))))
}

// call repeats a request until it succeeds.
func (s site) call(method, path, body string, result any) {
	s.Helper()
	s.eventually(func() error { return s.newUser().call(method, path, body, result) })
}

var value = `{"text": "` + strings.Repeat("v", 256) + `"}`

func (s site) put(path string) int64 {
	s.Helper()
	var response struct{ Revision int64 }
	s.call("PUT", path, value, &response)
	return response.Revision
}

// keys returns the revision of each.
func (s site) keys() map[string]int64 {
	all := map[string]int64{}
	for start := "a"; ; {
		var page struct {
			Items []struct {
				Key      string
				Revision int64 `json:"mod_revision"`
			}
		}
		if s.call("GET", "/kv?limit=1000&start="+url.QueryEscape(start), "", &page); len(page.Items) == 0 {
			return all
		}
		for _, item := range page.Items {
			all[item.Key], start = item.Revision, item.Key+"\x00"
		}
	}
}

func (s site) term() int64 {
	var status kvstore.Status
	s.call("GET", "/cluster/status", "", &status)
	return status.Term
}

// load is a writer and a watcher. Its fields are valid after stop.
type load struct {
	site
	writer, watcher       *user
	stop                  func()
	acknowledged, watched map[string]int64
	position              int64 // of the watcher
	longestPause          time.Duration
}

func (s site) startLoad() *load {
	l := &load{site: s, writer: s.newUser(), watcher: s.newUser(), acknowledged: map[string]int64{}, watched: map[string]int64{}}
	l.position = s.put("/kv/start")
	running, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	l.stop = func() { cancel(); group.Wait() }
	s.Cleanup(l.stop)
	group.Go(func() {
		for last := time.Now(); running.Err() == nil; time.Sleep(50 * time.Millisecond) {
			key := fmt.Sprint("load/", time.Now().UnixNano())
			var response struct{ Revision int64 }
			if l.writer.call("PUT", "/kv/"+key, value, &response) == nil {
				l.acknowledged[key], l.longestPause, last = response.Revision, max(l.longestPause, time.Since(last)), time.Now()
			}
		}
	})
	group.Go(func() {
		for ; running.Err() == nil; time.Sleep(200 * time.Millisecond) {
			_ = l.watch() // it resumes, and verify finds any gap
		}
	})
	return l
}

func (l *load) watch() error {
	var page struct {
		Revision int64
		Events   []struct {
			Key      string
			Revision int64
		}
	}
	if err := l.watcher.call("GET", fmt.Sprint("/watch?prefix=load/&wait=1s&from_revision=", l.position+1), "", &page); err != nil {
		return err
	}
	for _, event := range page.Events {
		if event.Revision <= l.position || l.watched[event.Key] != 0 {
			l.Errorf("the watcher got %v twice or out of order", event)
		}
		l.watched[event.Key], l.position = event.Revision, event.Revision
	}
	l.position = max(l.position, page.Revision)
	return nil
}

// verifySoon lets the load run for a moment.
func (l *load) verifySoon() {
	l.Helper()
	time.Sleep(3 * time.Second)
	l.verify()
}

// verify ends the load. Every acknowledged write must be stored and watched.
func (l *load) verify() {
	l.Helper()
	l.stop()
	for end := l.put("/kv/load/end"); l.position < end; {
		l.eventually(l.watch)
	}
	for key, revision := range l.acknowledged {
		l.check(unless(l.watched[key] == revision, "the watcher has missed revision %d", revision))
	}
	l.verifyStored()
}

// verifyStored also works after a restore, if the load stopped before it.
func (l *load) verifyStored() {
	l.Helper()
	stored := l.keys()
	for key, revision := range l.acknowledged {
		l.check(unless(stored[key] == revision, "the write of revision %d is lost", revision))
	}
	maps.Copy(l.writer.clusters, l.watcher.clusters)
	l.check(unless(len(l.acknowledged) > 0 && len(l.writer.clusters) == 1, "%d writes to the clusters %v", len(l.acknowledged), l.writer.clusters))
	var hashes struct{ Agree, Complete bool } // one member has no other to agree with
	l.until("all members have hashed their state", func() bool { l.call("GET", "/admin/hash?timeout=5s", "", &hashes); return hashes.Complete })
	l.check(unless(hashes.Agree || l.status().Current == "1/1", "the members' states differ"))
	l.Logf("%d writes, none lost; longest pause %v", len(l.acknowledged), l.longestPause.Round(time.Millisecond))
}
