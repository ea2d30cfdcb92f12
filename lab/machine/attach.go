package machine

import "context"

// attachment says that the processes of a container are also those of its node.
type attachment struct {
	node, container *Machine
	parent          int // on the node
}

type attachmentKey struct{}

// Attach runs a program in a container of the process's machine, with the process's streams. The machine's process table
// shows it and its children.
func (p *Proc) Attach(ctx context.Context, container *Machine, argv []string) int {
	ctx = context.WithValue(ctx, attachmentKey{}, attachment{node: p.Machine, container: container, parent: p.pid})
	return container.Exec(ctx, Proc{Argv: argv, Stdin: p.Stdin, Stdout: p.Stdout, Stderr: p.Stderr})
}

// showOnNode enters a process of a container into its node's table. It returns what takes it out again, or nil.
func (m *Machine) showOnNode(ctx context.Context, p *process) (hide func()) {
	a, _ := ctx.Value(attachmentKey{}).(attachment)
	if a.container != m {
		return nil
	}
	shown := &process{
		ppid: a.parent, uid: p.uid, argv: p.argv, env: p.env, started: a.node.Uptime(), cancel: p.cancel, session: p.session,
	}
	a.node.procs.add(shown)
	return func() { a.node.procs.remove(shown) }
}
