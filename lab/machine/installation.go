package machine

import (
	"context"
	"slices"
)

// ExecLogin is ExecSignal for the program of an SSH session, whose ctx ends when the client has gone.
//
// Without a terminal, sshd then only closes the streams, and a package installation goes on. The lab is harsher with all other
// sessions and hangs them up, so that nothing comes to rely on a command that happens to print nothing.
func (m *Machine) ExecLogin(ctx context.Context, p Proc) (int, Signal) {
	own, hangUp := context.WithCancelCause(context.WithoutCancel(ctx))
	var code int
	var killed Signal
	ended := make(chan struct{})
	m.wg.Go(func() {
		defer close(ended)
		defer hangUp(SIGHUP)
		code, killed = m.ExecSignal(own, p)
	})
	select {
	case <-ended:
	case <-ctx.Done():
		if !p.TTY && m.installsIn(sessionOf(ctx)) {
			return 128 + int(SIGHUP), SIGHUP
		}
		hangUp(context.Cause(ctx))
		<-ended
	}
	return code, killed
}

func (m *Machine) installsIn(s *Session) bool {
	m.procs.mu.Lock()
	defer m.procs.mu.Unlock()
	for _, p := range m.procs.all {
		if p.session == s && p.installs() {
			return true
		}
	}
	return false
}

func (p *process) installs() bool {
	onlyFetches := slices.ContainsFunc(p.argv, func(arg string) bool {
		return arg == "update" || arg == "-d" || arg == "--download-only"
	})
	return lastName(p.argv[0]) == "dpkg" || (p.isApt() && !onlyFetches)
}

func (p *process) isApt() bool {
	name := lastName(p.argv[0])
	return name == "apt" || name == "apt-get"
}
