package machine

import "context"

// ExecLogin is ExecSignal for the program of an SSH session, whose ctx ends when the client has gone.
//
// Without a terminal, sshd then only closes the streams, and the program goes on until it writes to one of them.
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
		if !p.TTY {
			return 128 + int(SIGHUP), SIGHUP
		}
		hangUp(context.Cause(ctx))
		<-ended
	}
	return code, killed
}

func (p *process) isApt() bool {
	name := lastName(p.argv[0])
	return name == "apt" || name == "apt-get"
}
