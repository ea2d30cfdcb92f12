package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
)

type peerKey struct{}

// withPeerUser lets the requests of a connection find the Linux user at its other end.
func withPeerUser(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, sync.OnceValue(func() string { return socketOwner(conn.RemoteAddr(), conn.LocalAddr()) }))
}

// peerUser is the ID of the user who has sent a request from this machine, or "" if that is unknown.
func peerUser(r *http.Request) string {
	if find, ok := r.Context().Value(peerKey{}).(func() string); ok {
		return find()
	}
	return ""
}

// socketOwner looks a TCP socket up in the kernel's tables. It returns "" if they lack the socket, or if there are none.
func socketOwner(from, to net.Addr) string {
	const local, remote, user, inode = 1, 2, 7, 9 // columns
	for _, table := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile("/proc/net/" + table)
		wantLocal, wantRemote := tableAddress(from, table), tableAddress(to, table)
		for line := range strings.Lines(string(text)) {
			// A closed socket has no inode, and may be listed as root's.
			if f := strings.Fields(line); len(f) > inode && f[local] == wantLocal && f[remote] == wantRemote && f[inode] != "0" {
				return f[user]
			}
		}
	}
	return ""
}

func tableAddress(address net.Addr, table string) (text string) {
	parsed, _ := netip.ParseAddrPort(address.String())
	ip := parsed.Addr().Unmap()
	if table == "tcp6" {
		ip = netip.AddrFrom16(ip.As16())
	}
	for word := range slices.Chunk(ip.AsSlice(), 4) {
		text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, parsed.Port())
}
