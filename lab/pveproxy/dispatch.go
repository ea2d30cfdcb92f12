package pveproxy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/sshd"
)

// Lab time.
const (
	callCost     = 12 * time.Millisecond
	refusalDelay = 3 * time.Second
	noRouteDelay = 3 * time.Second
	passTimeout  = 30 * time.Second
)

// passPatience is the real time for which a call that was passed on may always take, however fast the lab is.
const passPatience = 10 * time.Second

// answer handles a call in a process of its own, which goes on if the client leaves and while a task of it runs. nil is
// no answer: the connection breaks.
func (s *Server) answer(ctx context.Context, c call) *response {
	first := make(chan *response, 1)
	reply := func(r *response) {
		select {
		case first <- r:
		default:
		}
	}
	started := func(upid string) {
		if upid == "" {
			reply(success(nil))
		}
		reply(success(upid))
	}
	tag := &sshd.Exec{User: "root", Command: c.method + " " + c.path}
	if !s.m.WorkAs([]string{"pvedaemon worker"}, tag, func(ctx context.Context, p *machine.Proc) {
		defer func() {
			if r := recover(); r != nil {
				reply(plain(http.StatusInternalServerError, fmt.Sprintf("internal error of the lab: %v\n%s", r, debug.Stack())))
			}
		}()
		reply(s.handle(pvetool.OnTask(ctx, p, started), p, c, reply))
	}) {
		return nil
	}
	select {
	case r := <-first:
		return r
	case <-ctx.Done():
		return nil
	}
}

// handle returns the answer to a call. early gives one before the work is done; only the first counts.
func (s *Server) handle(ctx context.Context, p *machine.Proc, c call, early func(*response)) *response {
	if s.occupyWorker(ctx) != nil {
		return nil
	}
	if reason := authenticate(p, c); reason != "" {
		if s.m.Sleep(ctx, refusalDelay) != nil {
			return nil
		}
		return &response{status: http.StatusUnauthorized, reason: reason}
	}
	rest, onNode := strings.CutPrefix(c.path, "/nodes/")
	if onNode || c.method != http.MethodGet { // roughly the calls that go to pvedaemon or to another node
		defer s.afterBoth(passTimeout, passPatience, func() { early(&response{status: statusNoAnswer, reason: "Connection timed out"}) })()
	}
	if name, _, _ := strings.Cut(rest, "/"); onNode && name != "localhost" && name != s.node.Name() {
		return s.passOn(ctx, name, c)
	}
	if (onNode || c.method != http.MethodGet) && !s.runs("pvedaemon.service") {
		return &response{status: statusNoConnection, reason: "Connection refused"}
	}
	data, err := s.run(ctx, p, c)
	switch {
	case ctx.Err() != nil || errors.Is(err, pvetool.ErrKilled):
		return nil
	case err != nil:
		return c.refusal(err)
	}
	return success(data)
}

func (s *Server) run(ctx context.Context, p *machine.Proc, c call) (any, error) {
	switch failure := s.opt.Intercept(ctx, c.pvesh()); {
	case ctx.Err() != nil || failure != nil && failure.Killed:
		return nil, pvetool.ErrKilled
	case failure == nil:
		return s.node.API().Call(ctx, p, pvetool.Verbs[c.method], c.path, c.params)
	case failure.Exit != 0:
		return nil, errors.New(failure.Text)
	}
	return nil, nil //nolint:nilnil // the fault "lie"
}

// occupyWorker lets the time of a call pass.
func (s *Server) occupyWorker(ctx context.Context) error {
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
		return s.m.Sleep(ctx, callCost)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// afterBoth calls f when both a span of lab time and one of real time are over, unless stop is called before.
func (s *Server) afterBoth(labTime, realTime time.Duration, f func()) (stop func()) {
	first := make(chan struct{}, 1)
	over := func() {
		select {
		case first <- struct{}{}:
		default:
			f()
		}
	}
	stopLab, timer := s.m.Clock().AfterFunc(labTime, over), time.AfterFunc(realTime, over)
	return func() {
		stopLab()
		timer.Stop()
	}
}

// passOn has another node answer.
func (s *Server) passOn(ctx context.Context, name string, c call) *response {
	peer := s.opt.Peer(name)
	if peer == nil || !slices.Contains(s.node.Members(), name) {
		return c.refusal(fmt.Errorf("hostname lookup '%s' failed - failed to get address info for: %[1]s: Name or service not known", name))
	}
	from, to := s.node.Address(), peer.node.Address()
	switch {
	case !peer.m.Up() || !s.node.World().Path(from, to).Reachable:
		_ = s.m.Sleep(ctx, noRouteDelay) // if this node dies meanwhile, nobody gets the answer
		return &response{status: statusNoConnection, reason: "No route to host"}
	case peer.m.Drops(from, Port) || !s.node.World().Admits(from, to, Port):
		_ = s.m.Sleep(ctx, passTimeout)
		return &response{status: statusNoConnection, reason: "Connection timed out"}
	case !peer.listensAt(to):
		return &response{status: statusNoConnection, reason: "Connection refused"}
	}
	if r := peer.answer(ctx, c); r != nil {
		return r
	}
	return &response{status: statusNoAnswer, reason: "Broken pipe"}
}
