package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// Linux asks three times, a second apart, which machine has an address before it says that there is no route to it.
const (
	neighbourAsks  = 3
	neighbourPause = time.Second // model time
)

// arrive is reach for a connection that is being made: an address where nobody answers is known to be one only after a while, and a machine
// that comes up meanwhile is found.
func (l *Lab) arrive(ctx context.Context, networkName, addr string) (*host, error) {
	for waited := time.Duration(0); ; {
		h, err := l.reach(networkName, addr)
		pause := neighbourPause
		if errors.Is(err, syscall.ETIMEDOUT) && waited < synTimeout {
			pause = waited + time.Second
		} else if !errors.Is(err, syscall.EHOSTUNREACH) || waited >= neighbourAsks*neighbourPause {
			return h, err
		}
		if slept := l.clock.Sleep(ctx, pause); slept != nil {
			return nil, err
		}
		waited += pause
	}
}

// What the lab says of an address to a client in another process.
const (
	reachNoRoute = "no route"
	reachRefused = "refused"
	reachDropped = "dropped"
)

// reachOf is the answer to a request reach.
func (l *Lab) reachOf(addr string) Response {
	h, err := l.arrive(l.ctx, "tcp", addr)
	switch {
	case err == nil:
		return Response{Listen: h.listen()}
	case errors.Is(err, syscall.EHOSTUNREACH):
		return Response{Reach: reachNoRoute}
	case errors.Is(err, syscall.ECONNREFUSED):
		return Response{Reach: reachRefused}
	case errors.Is(err, syscall.ETIMEDOUT):
		return Response{Reach: reachDropped}
	default:
		return Response{Error: err.Error()}
	}
}

// reach asks the lab whether a connection to an address can be made now. A loopback port is always there; the machine behind it may be off.
func (a Access) reach(ctx context.Context, networkName, addr string) error {
	answer, err := a.Ask(ctx, Request{Op: "reach", Address: addr})
	fail := func(err error) error {
		return &net.OpError{Op: "dial", Net: networkName, Addr: textAddr(addr), Err: err}
	}
	switch {
	case err != nil:
		return fail(fmt.Errorf("the lab is not responding: %w", err))
	case answer.Reach == reachNoRoute:
		return fail(os.NewSyscallError("connect", syscall.EHOSTUNREACH))
	case answer.Reach == reachDropped:
		return fail(os.NewSyscallError("connect", syscall.ETIMEDOUT))
	case answer.Reach == reachRefused:
		return fail(os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	return nil
}

// at is the machine with a name or address, also one that only the configuration of its guest gives it; nil if there is none.
func (l *Lab) at(name string) *host {
	if h := l.net.host(name); h != nil {
		return h
	}
	return lists.First(l.all(), func(h *host) bool { return h.spec.Guest != 0 && l.guests.Answers(h.spec.Guest, name) })
}

// absent reports whether the machine is the system of a guest that does not run.
func (h *host) absent() bool { return h.spec.Guest != 0 && len(h.lab.guests.Where(h.spec.Guest)) == 0 }
