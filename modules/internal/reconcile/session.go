package reconcile

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Session reads and writes objects through one node.
type Session struct {
	Node string
	Conn transport.Conn
	// Target is nil in an import.
	Target module.Target
	// Forecast is why the plan rests on changes of earlier tasks; "" if it does not.
	Forecast string

	gate string // what is being planned, for refusals
}

// Open starts a session on a quorate node of the task's cluster.
func Open(ctx context.Context, t module.Target, gate string) (*Session, error) {
	view, err := members.Recent(ctx, t, gate)
	if err != nil {
		return nil, err
	}
	s, err := OpenOn(ctx, t, view.Actors[0], gate)
	if err == nil {
		s.Forecast = view.Coming
	}
	return s, err
}

// OpenOn starts a session on a certain node.
func OpenOn(ctx context.Context, t module.Target, node, gate string) (*Session, error) {
	conn, err := t.Conn(ctx, node)
	return &Session{Node: node, Conn: conn, Target: t, gate: gate}, err
}

// Get reads a path. The answer is shared with other tasks until something is written, so a wait must use api.Do.
func (s *Session) Get(ctx context.Context, path string, params url.Values, answer any) error {
	call := api.Get(path, params)
	call.SecretAnswer = true // some objects are returned with their keys
	data, err := module.Remember(s.Target, s.Node+" "+path+"?"+params.Encode(), module.UntilWrite,
		func() (data json.RawMessage, err error) {
			err = api.Do(ctx, s.Conn, call, &data)
			return data, err
		})
	if err == nil && len(data) > 0 {
		if err = json.Unmarshal(data, answer); err != nil {
			err = call.NotUnderstood(data, err)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Node, err)
	}
	return nil
}

// Prefetch makes in one round trip the calls that Get is about to make.
func (s *Session) Prefetch(ctx context.Context, calls ...api.Call) {
	reads := make([]transport.Command, len(calls))
	for i, call := range calls {
		call.SecretAnswer = true
		reads[i] = call.Command()
	}
	s.Conn = members.Prefetched(ctx, s.Conn, reads)
}

// Do makes a call that writes. answer may be nil.
func (s *Session) Do(ctx context.Context, call api.Call, answer any) error {
	return members.Call(ctx, s.Target, s.Node, call, answer)
}

// Run returns the output of a command. Any status but 0 is an error.
func (s *Session) Run(ctx context.Context, c transport.Command) (string, error) {
	r, err := s.Conn.Run(ctx, c)
	if err = cmp.Or(err, r.Err(c)); err != nil {
		return "", fmt.Errorf("%s: %w", s.Node, err)
	}
	return string(r.Stdout), nil
}

// List reads a collection once for all tasks. The result must not be modified.
func (s *Session) List(ctx context.Context, c *Collection) (object.Objects, error) {
	return module.Remember(s.Target, s.Node+" "+c.Name+" "+c.Path, module.UntilWrite, func() (object.Objects, error) {
		if c.List != nil {
			return c.List(ctx, s)
		}
		var list []object.Values
		if err := s.Get(ctx, c.path(s.Node), c.Params, &list); err != nil {
			return nil, err
		}
		all := make(object.Objects, len(list))
		for _, values := range list {
			all[values[c.Key]] = values
		}
		return all, nil
	})
}

// listedPerCall is about how many objects of a list cost as much as one call.
const listedPerCall = 32

// Find reads one object; nil if it does not exist. The result must not be modified. Each write outdates the list. So a
// run asks for single objects after a write, until these have cost as much as the list would.
func (s *Session) Find(ctx context.Context, c *Collection, key string) (object.Values, error) {
	if s.asksSingly(c) {
		return c.One(ctx, s, key)
	}
	all, err := s.List(ctx, c)
	if err != nil {
		return nil, err
	}
	s.Counter("size of " + c.Name).Store(int64(len(all)))
	return s.complete(ctx, c, key, all[key])
}

func (s *Session) asksSingly(c *Collection) bool {
	if c.One == nil || s.Target == nil || !s.Target.Performing() {
		return false
	}
	asked, _ := module.Remember(s.Target, "asked of "+c.Name, module.UntilWrite, func() (*atomic.Int64, error) { // it cannot fail
		return new(atomic.Int64), nil
	})
	return asked.Add(listedPerCall) < s.Counter("size of "+c.Name).Load()
}

// Counter returns a number that the tasks of a run share. An import has no target, and always gets 0.
func (s *Session) Counter(name string) *atomic.Int64 {
	if s.Target == nil {
		return new(atomic.Int64)
	}
	return s.Target.Memory().Counter(name)
}

// complete adds the fields that the list lacks.
func (s *Session) complete(ctx context.Context, c *Collection, key string, listed object.Values) (object.Values, error) {
	if listed == nil || !c.Items {
		return listed, nil
	}
	var item object.Values
	var err error
	if c.Item != nil {
		item, err = c.Item(ctx, s, key)
	} else {
		err = s.Get(ctx, api.Join(c.path(s.Node), key), nil, &item)
	}
	if err != nil {
		return nil, err
	}
	whole := maps.Clone(listed)
	maps.Copy(whole, item)
	return whole, nil
}

// Planned is the last change that an earlier task of the plan makes to an object; nil if there is none.
func (s *Session) Planned(c *Collection, key string) *forecast.Change {
	return forecast.LastOf(s.Target, c.ID(s.Node, key))
}

// Needs refuses unless objects exist when the earlier tasks of the plan are done. If one of these is deferred or
// opaque and could add the object, the run decides.
func (s *Session) Needs(ctx context.Context, c *Collection, keys ...string) error {
	for _, key := range keys {
		var all object.Objects
		exists := s.stillExists(c, key)
		if !exists && s.asksSingly(c) {
			one, err := c.One(ctx, s, key)
			if err != nil {
				return err
			}
			exists = one != nil
		}
		if !exists {
			var err error
			if all, err = s.List(ctx, c); err != nil {
				return err
			}
			if exists = all[key] != nil; exists {
				s.saw(c, key)
			}
		}
		var action module.Action
		if planned := s.Planned(c, key); planned != nil {
			action = planned.Action
		}
		want := fmt.Sprintf("an existing %s", c.Noun)
		switch {
		case action == module.Delete:
			return s.Refuse(fmt.Sprintf("an earlier task removes %s %s", c.Noun, key), want, "keep this "+c.Noun+", or use another "+c.Noun)
		case action == module.Create:
			s.Forecast = cmp.Or(s.Forecast, fmt.Sprintf("an earlier task adds %s %s", c.Noun, key))
		case !exists && forecast.Of(s.Target).AwaitsKind(c.Name):
			s.Forecast = cmp.Or(s.Forecast, fmt.Sprintf("an earlier task that cannot be planned yet adds %s %s", c.Noun, key))
		case !exists && s.mayAdd(c, key) != "":
			s.Forecast = cmp.Or(s.Forecast, s.mayAdd(c, key))
		case !exists:
			hint := diag.DidYouMean(key, slices.Sorted(maps.Keys(all)))
			return s.Refuse(fmt.Sprintf("there is no %s %s.%s", c.Noun, key, hint), want,
				fmt.Sprintf("put a %s task before this one, or correct the name", c.Name))
		}
	}
	return nil
}

// mayAdd is the reason for a forecast if a task of another kind may add an object.
func (s *Session) mayAdd(c *Collection, key string) string {
	return forecast.Of(s.Target).MayAdd(0, c.Noun+" "+key, forecast.Need{Thing: traits.Thing(c.Noun), Name: key})
}

// saw notes that an object exists. That holds for a few seconds unless something is deleted, and spares Needs a read
// after each write.
func (s *Session) saw(c *Collection, key string) { module.Note(s.Target, "exists "+c.ID(s.Node, key)) }

func (s *Session) stillExists(c *Collection, key string) bool {
	return module.Noted(s.Target, "exists "+c.ID(s.Node, key))
}

// Refuse makes a refusal of the object at hand. Its fields can still be set.
func (s *Session) Refuse(saw, want, fix string) *module.Refusal {
	return &module.Refusal{Gate: s.gate, Saw: strings.TrimSuffix(saw, "."), Want: want, Fix: fix}
}

// FileHolds compares a secret with a file on the node, with or without a final newline. The file is not sent back.
func (s *Session) FileHolds(ctx context.Context, path string, value secret.String) (bool, error) {
	for _, end := range []string{"", "\n"} {
		c := transport.Command{
			Argv: []string{"timeout", "10", "cmp", "-s", "-", path}, Stdin: []byte(value.Reveal() + end), Timeout: 30 * time.Second,
		}
		switch r, err := s.Conn.Run(ctx, c); {
		case err != nil:
			return false, err
		case r.Exit == 0:
			return true, nil
		case r.Exit > 2: // 2 is a file that is missing
			return false, fmt.Errorf("%s: %w", s.Node, r.Err(c))
		}
	}
	return false, nil
}
