package ceph

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	// quickTimeout is for commands that write something and end, daemonTimeout for those that make or start a daemon.
	quickTimeout  = 60 * time.Second
	daemonTimeout = 5 * time.Minute
	statusTimeout = 25 * time.Second
)

// run runs a command that ends soon. Its exit status is an error, and no more than a hint: the caller reads the state.
func run(ctx context.Context, t module.Target, host string, argv ...string) error {
	return members.WhileLocked(ctx, t, host+": "+strings.Join(argv, " "), func() error {
		return members.Do(ctx, t, host, transport.Command{Argv: argv, Mutates: true, Timeout: quickTimeout})
	})
}

// ask asks Ceph anew about some daemons. A status other than 0 is an error.
func ask(ctx context.Context, t module.Target, host, question string, ids ...string) error {
	_, err := answer(transport.Afresh(ctx), t, host, ceph.Question{Prefix: question, IDs: ids})
	return err
}

// answer is ask for a question whose answer is printed.
func answer(ctx context.Context, t module.Target, host string, question ceph.Question) (string, error) {
	r, err := members.Exec(ctx, t, host, ceph.Query(question))
	return strings.TrimSpace(string(r.Stdout)), err
}

// tell has the monitors change something. The ceph program hangs for minutes without a quorum, so it is bounded.
func tell(ctx context.Context, t module.Target, host string, command ...string) error {
	argv := append([]string{"timeout", "-k", "2", "30", "ceph", "--connect-timeout", "10"}, command...)
	if err := run(ctx, t, host, argv...); err != nil {
		return fmt.Errorf("%s: ceph %s: %s", host, strings.Join(command, " "), said(err))
	}
	return nil
}

// work runs a command detached from the connection: tasks of Proxmox die with the session that started them
// (reference §1.4).
func work(ctx context.Context, t module.Target, host string, j module.Job) error {
	return members.WhileLocked(ctx, t, host+": "+j.Name, func() error {
		r, err := t.Detach(ctx, host, j)
		if err != nil {
			return err
		}
		return r.Err(j.Command)
	})
}

// tool is a job that runs one of Proxmox's programs.
func tool(name string, timeout time.Duration, argv ...string) module.Job {
	return module.Job{Name: name, Timeout: timeout, Command: transport.Command{Script: "cd / && exec \"$@\"", Argv: argv, Mutates: true}}
}

// said is a command's failure in the words that it printed.
func said(err error) string {
	if e, ok := errors.AsType[*transport.ExitError](err); ok {
		for _, text := range []string{e.Stderr, e.Stdout} {
			lines := strings.Split(strings.TrimSpace(text), "\n")
			if last := lines[len(lines)-1]; last != "" {
				return last
			}
		}
		return fmt.Sprintf("exit %d", e.Exit)
	}
	return err.Error()
}

// readCluster and readNode read anew while acting.
func readCluster(ctx context.Context, t module.Target, host string) (*ceph.Cluster, error) {
	c, err := members.Read(ctx, t, host, ceph.ReadCluster)
	if err != nil {
		return nil, err
	}
	if !c.Answers {
		return nil, fmt.Errorf("%s: %s (check: timeout 15 ceph --connect-timeout 10 -s)", host, c.Silence)
	}
	return c, nil
}

func readNode(ctx context.Context, t module.Target, host string) (*ceph.Node, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	n := ceph.ReadNode(ctx, host, conn)
	return n, n.Err
}

// status asks for the health alone.
func status(ctx context.Context, t module.Target, host string) (*ceph.Status, error) {
	r, err := members.Exec(ctx, t, host, ceph.StatusCommand)
	if err != nil {
		return nil, fmt.Errorf("%s: ceph -s: %s", host, said(err))
	}
	return ceph.StatusOf(r.Stdout)
}

// await waits until the state of the Ceph cluster is as it should be; missing says what is not.
func await(ctx context.Context, t module.Target, name, host string, timeout time.Duration, missing func(*ceph.Cluster) string) error {
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: timeout, Check: func(ctx context.Context) error {
		c, err := readCluster(ctx, t, host)
		if err != nil {
			return err
		}
		if why := missing(c); why != "" {
			return errors.New(why)
		}
		return nil
	}})
}

// awaitHealth waits until placement groups are clean, or at least serving.
func awaitHealth(ctx context.Context, t module.Target, host string, timeout time.Duration, clean bool) error {
	name, missing := "all placement groups are active and clean", (*ceph.Status).Clean
	if !clean {
		name, missing = "all placement groups are active", (*ceph.Status).Serving
	}
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: timeout, Check: func(ctx context.Context) error {
		s, err := status(ctx, t, host)
		if err != nil {
			return err
		}
		if why := missing(s); why != "" {
			return fmt.Errorf("%s (check: ceph -s; ceph health detail)", why)
		}
		return nil
	}})
}
