package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ErrHangs is a storage that gives no answer.
var ErrHangs = errors.New("it does not respond")

// activeCommand asks for the state of one storage, and of no other.
func activeCommand(id string) transport.Command {
	// A pvesm that something else has killed must not pass for one that hangs.
	const script = "# pvesm status\n" +
		`timeout -s KILL 25 sh -c '"$@" || exit 255' sh "$@" || exit $(($? == 137 ? 124 : 255))`
	ask := api.OneStorage(id, "pvesm", "status", "--storage", id)
	return transport.Command{Script: script, Argv: ask, Timeout: 30 * time.Second, Own: true}
}

// Active asks nodes at once whether a storage is active on them. The error of a node is nil if it is. ErrHangs is in it if the
// storage gave no answer; then the question must not be asked over and over, since each leaves a process behind.
func Active(ctx context.Context, id string, nodes []string, connect func(context.Context, string) (transport.Conn, error)) map[string]error {
	out := map[string]error{}
	for i, err := range wait.All(nodes, 16, func(node string) error { return activeOn(ctx, id, node, connect) }) {
		out[nodes[i]] = err
	}
	return out
}

func activeOn(ctx context.Context, id, node string, connect func(context.Context, string) (transport.Conn, error)) error {
	conn, err := connect(ctx, node)
	if err != nil {
		return err
	}
	r, err := conn.Run(ctx, activeCommand(id))
	if _, killed := errors.AsType[*transport.TimeoutError](err); killed {
		return ErrHangs
	}
	if err != nil {
		return err
	}
	return judge(id, r)
}

// judge reads the answer of activeCommand.
func judge(id string, r transport.Result) error {
	said := strings.Join(strings.Fields(string(r.Stderr)), " ")
	switch {
	case r.Exit == 124:
		return ErrHangs
	case r.Exit != 0:
		return fmt.Errorf("pvesm status: exit %d: %s", r.Exit, said)
	}
	for _, s := range ParseStatus(r.Stdout) {
		switch {
		case s.ID == id && s.Status == "active":
			return nil
		case s.ID == id && said != "":
			return fmt.Errorf("it is %s: %s", s.Status, said)
		case s.ID == id:
			return fmt.Errorf("it is %s", s.Status)
		}
	}
	return errors.New("pvesm status does not list the storage")
}
