//go:build !unix

package kvstore

import "net"

func peek(net.Conn) (isQuiet, ok bool) { return false, false }
