//go:build unix

package kvstore

import (
	"net"
	"syscall"
)

// peek reports whether a socket is open and has no input, if it can tell without waiting.
func peek(socket net.Conn) (isQuiet, ok bool) {
	native, ok := socket.(syscall.Conn)
	if !ok {
		return false, false
	}
	if raw, err := native.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails if the socket is closed
			_, err := syscall.Read(int(fd), make([]byte, 1))
			isQuiet = err == syscall.EAGAIN
		})
	}
	return isQuiet, true
}
