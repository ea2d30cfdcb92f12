package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

const (
	// checksAtOnce bounds the questions to a node that are under way at a time.
	checksAtOnce = 4
	checkTimeout = time.Minute
	// checkRetryPause is the time before a failed check is repeated.
	checkRetryPause = 5 * time.Second
)

// HasPreconditions reports whether a guest's node is worth asking about it. Before the uid, the answer for a container has only HA's rules.
func (s *Site) HasPreconditions(g Guest) bool {
	n := s.Nodes[g.Node]
	return g.Kind == VM || n != nil && n.Manager != "" && !before(n.Manager, uidSince)
}

// ReadPreconditions asks a node about its guests, and returns the answers by ID. The node must be the one that conn leads to: about
// others, Proxmox VE would ask that node itself. If an answer is missing, the error says why. Answers may share their maps and slices.
//
// A check that fails or hangs is repeated once. Proxmox VE reports every obstacle to a migration in a successful answer,
// so a failure says nothing about the guest (qemu-server 9, API2/Qemu.pm, migrate_vm_precondition).
func ReadPreconditions(ctx context.Context, node string, conn transport.Conn, guests []Guest) (map[int]Preconditions, error) {
	answers, err := readPreconditionsOnce(ctx, node, conn, guests)
	failed := lists.Filter(guests, func(g Guest) bool {
		p, answered := answers[g.ID]
		return !answered || p.isWorthRepeating()
	})
	if len(failed) == 0 || wait.Sleep(ctx, checkRetryPause) != nil {
		return answers, err
	}
	repeated, err := readPreconditionsOnce(transport.Afresh(ctx), node, conn, failed)
	maps.Copy(answers, repeated)
	return answers, err
}

// isWorthRepeating reports whether the check has failed for another reason than a lock, for which the caller waits.
func (p Preconditions) isWorthRepeating() bool {
	return p.Refused != "" && p.NotUnderstood == nil && !lockedForm.MatchString(p.Refused)
}

func readPreconditionsOnce(ctx context.Context, node string, conn transport.Conn, guests []Guest) (map[int]Preconditions, error) {
	// Equal answers are parsed once: most VMs of a node get the same, and it lists every other node twice.
	out, parsed := map[int]Preconditions{}, map[reply]Preconditions{}
	var failed error
	var mu sync.Mutex
	// A check that hangs costs only its own answer. Any other failure is the whole node's.
	asking, stop := context.WithCancel(ctx)
	defer stop()
	checks := pool.New().WithMaxGoroutines(checksAtOnce)
	for _, g := range guests {
		checks.Go(func() {
			r, err := check(asking, conn, node, g)
			mu.Lock()
			defer mu.Unlock()
			if failed = cmp.Or(failed, err); err != nil {
				if _, hung := errors.AsType[*transport.TimeoutError](err); !hung {
					stop()
				}
				return
			}
			if _, known := parsed[r]; !known {
				parsed[r] = ParsePreconditions(r.text, r.exit)
			}
			p := parsed[r]
			p.Kind = g.Kind
			out[g.ID] = p
		})
	}
	checks.Wait()
	if failed == nil {
		return out, nil
	}
	if _, hung := errors.AsType[*transport.TimeoutError](failed); hung {
		failed = fmt.Errorf("timed out after %.0f s", checkTimeout.Seconds())
	}
	unanswered := slices.DeleteFunc(slices.Clone(guests), func(g Guest) bool { _, answered := out[g.ID]; return answered })
	list := strings.Join(lists.Map(unanswered, func(g Guest) string { return strconv.Itoa(g.ID) }), ", ")
	return out, fmt.Errorf("cannot query %s for the migration preconditions of %s: %w", node, list, failed)
}

// reply is the JSON of a check, or what it failed with.
type reply struct {
	text string
	exit int
}

func check(ctx context.Context, conn transport.Conn, node string, g Guest) (reply, error) {
	if ctx.Err() != nil {
		return reply{}, context.Cause(ctx)
	}
	call := api.Get(api.Join("/nodes", node, g.Kind.API(), strconv.Itoa(g.ID), "migrate"), nil)
	call.Timeout = checkTimeout
	r, err := conn.Run(ctx, call.Command())
	if err != nil {
		return reply{}, err
	}
	_, err = call.Answer(r)
	if refusal, ok := errors.AsType[*api.Error](err); ok {
		return reply{refusal.Message, r.Exit}, nil
	}
	return reply{text: string(r.Stdout)}, err
}
