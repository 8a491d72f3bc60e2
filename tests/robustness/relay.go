package main

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// relay forwards a peer connection. While either end is isolated, nothing passes in either
// direction, and neither end gets an error.
func (c cluster) relay(incoming net.Conn, target *member) {
	defer incoming.Close()
	source := c.owner(remoteSocket(incoming))
	if source == nil {
		return
	}
	outgoing, err := net.Dial("tcp", target.peerAddress)
	if err != nil {
		return
	}
	forward := func(from, to net.Conn) {
		defer to.Close()
		buffer := make([]byte, 64<<10)
		for {
			count, readErr := from.Read(buffer)
			for source.isolated.Load() || target.isolated.Load() {
				time.Sleep(pollInterval)
			}
			if _, err := to.Write(buffer[:count]); err != nil || readErr != nil {
				return
			}
		}
	}
	go forward(outgoing, incoming)
	forward(incoming, outgoing)
}

// remoteSocket returns the other end of a local connection, as /proc/PID/fd names it, or "".
// All members dial the same advertised address, so only this tells their connections apart.
func remoteSocket(connection net.Conn) string {
	format := func(address net.Addr) string {
		tcp := address.(*net.TCPAddr)
		return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(tcp.IP.To4()), tcp.Port)
	}
	ends := format(connection.RemoteAddr()) + " " + format(connection.LocalAddr())
	for line := range strings.Lines(string(must(os.ReadFile("/proc/net/tcp")))) {
		if strings.Contains(line, ends) {
			return "socket:[" + strings.Fields(line)[9] + "]"
		}
	}
	return ""
}

// owner returns the member that has the socket open, or nil.
func (c cluster) owner(socket string) *member {
	for _, m := range c {
		if process := m.process.Load(); process != nil {
			for _, path := range must(filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", process.Pid))) {
				if name, err := os.Readlink(path); err == nil && name == socket {
					return m
				}
			}
		}
	}
	return nil
}
