package lua_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// recordedRun is a run of a script over several processes. Its host keeps flags: "set x" and "clear x" change one, "get x"
// reads one, and "need x" is a change that fails without it. "die" ends the first process.
type recordedRun struct {
	t     *testing.T
	steps *memory
	now   time.Time

	mu, writing sync.Mutex
	journal     []replay.Entry
	files       map[string][]byte
	flags       map[string]bool
	changes     []string
	printed     []string
	died        bool
	edited      bool
	attended    bool
	choice      resume.Choice
	from        string
	// killed says that the last process was killed, and items are the decisions of the last resume.
	killed bool
	items  []resume.Item
	// conf is the content of the only file that scripts write.
	conf string
}

func newRecordedRun(t *testing.T, flags ...string) *recordedRun {
	r := &recordedRun{t: t, steps: &memory{}, now: time.Unix(1000, 0), files: map[string][]byte{}, flags: map[string]bool{}}
	for _, flag := range flags {
		r.flags[flag] = true
	}
	return r
}

func (r *recordedRun) AppendOutputs(key string, data []byte) error {
	r.files[key] = append(r.files[key], data...)
	return nil
}

func (r *recordedRun) LoadOutputs(key string) ([]byte, bool) {
	return r.files[key], r.files[key] != nil
}

func (r *recordedRun) write(_ context.Context, b replay.Batch) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.journal = append(r.journal, b.Entries...)
	return nil
}

func (r *recordedRun) command(ctx context.Context, c lua.Command, kill func()) (lua.Output, error) {
	if pause, err := time.ParseDuration(c.Script); err == nil { // in a synctest bubble
		<-time.After(pause)
		return lua.Output{}, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	verb, flag, _ := strings.Cut(c.Script, " ")
	if verb == "probe" {
		return lua.Output{Exit: map[bool]int{false: 1}[r.flags[flag]]}, nil
	}
	if verb == "login" {
		return lua.Output{Stdout: fmt.Sprintf("password=t0ken9xQ2z x=%t", r.flags["x"])}, nil
	}
	if verb == "secret" {
		return lua.Output{Stdout: fmt.Sprint(password, r.flags["x"])}, nil
	}
	if verb == "leak" { // prints a secret once the flag ready is set
		return lua.Output{Stdout: fmt.Sprintf("y=%t %s", r.flags["y"], map[bool]string{true: password}[r.flags["ready"]])}, nil
	}
	if verb == "date" {
		return lua.Output{Stdout: fmt.Sprint(r.now.Unix())}, nil
	}
	if verb == "status" {
		return lua.Output{Stdout: fmt.Sprintf("x=%t y=%t time=%d", r.flags["x"], r.flags["y"], r.now.Unix())}, nil
	}
	if verb == "count" {
		set := slices.DeleteFunc([]string{"x", "y", "z"}, func(name string) bool { return !r.flags[name] })
		return lua.Output{Stdout: fmt.Sprint(len(set))}, nil
	}
	if verb == "get" {
		return lua.Output{Stdout: map[bool]string{true: "yes", false: "no"}[r.flags[flag]]}, nil
	}
	call := replay.CallOf(ctx)
	require.NoError(r.t, call.BeginChange(ctx, true))
	switch {
	case preview.Of(ctx) != nil:
		preview.Skip(ctx, preview.Effect{})
		return lua.Output{}, nil
	case verb == "show" || verb == "warm":
		defer func() { r.flags[flag] = r.flags[flag] || verb == "warm" }() // A cold cache is warm at the second try.
		r.changes = append(r.changes, c.Script)
		return lua.Output{Stdout: map[bool]string{true: "yes", false: "no"}[r.flags[flag]]}, nil
	case verb == "need" && !r.flags[flag] && !c.Check:
		return lua.Output{Exit: 1}, nil
	case verb == "die" && !r.died:
		r.died = true
		kill()
		return lua.Output{}, ctx.Err()
	case verb == "last" && !r.died: // the process dies before the script has the result
		r.died = true
		r.changes = append(r.changes, c.Script)
		require.NoError(r.t, c.Succeed(ctx, lua.Output{Stdout: "said\n"}))
		kill()
		return lua.Output{}, ctx.Err()
	case verb == "need" && !r.flags[flag]:
		call.Fail()
		return lua.Output{}, errors.New("not ready")
	case verb == "set" || verb == "clear":
		r.flags[flag] = verb == "set"
	}
	r.changes = append(r.changes, c.Script)
	return lua.Output{}, nil
}

// helperFile is the file that the scripts of a recordedRun can require.
type helperFile struct{}

func (helperFile) Source(string) (string, []byte, error) {
	return "lib.lua", []byte(`local M, n = {}, 0
		function M.add(to, v) to[v] = true end
		function M.count() n = n + 1 end
		function M.once(h) M.once = type n = h:query("get x") end
		return M`), nil
}

var errDoubt = errors.New("the resume asks")

// reopenedSteps treats steps as the controller does.
type reopenedSteps struct{ *recordedRun }

func (r reopenedSteps) Begin(ctx context.Context, name string) (lua.Value, bool, error) {
	result, over, err := r.steps.Begin(ctx, name)
	return result, over && !replay.Of(ctx).IsReopened(name), err
}

func (r reopenedSteps) End(ctx context.Context, name string, result lua.Value) error {
	if preview.Of(ctx) != nil {
		return nil
	}
	completed := replay.Batch{Entries: []replay.Entry{{Kind: replay.StepCompleted, Scope: name}}}
	return errors.Join(r.write(ctx, completed), r.steps.End(ctx, name, result))
}

// process runs the script once more, an hour after the last time.
func (r *recordedRun) process(src string) ([]lua.Value, error) {
	ctx, kill := context.WithCancel(r.t.Context())
	defer kill()
	r.now = r.now.Add(time.Hour)
	env, machines := world(func(e *lua.Environment) {
		e.Steps = reopenedSteps{r}
		e.Now = func() time.Time { return r.now }
		e.Sleep = func(ctx context.Context, d time.Duration) error {
			if preview.Of(ctx) == nil {
				r.now = r.now.Add(d)
			}
			return nil
		}
	})
	machines[0].run = func(ctx context.Context, c lua.Command) (lua.Output, error) { return r.command(ctx, c, kill) }
	machines[1].run = machines[0].run // both hosts see the same flags
	machines[0].write = r.writeConf
	machines[0].files = map[string]string{"/conf": r.conf}
	machines[1].files = map[string]string{"/etc/ceph/ceph.conf": fmt.Sprint(r.flags["x"])}
	cfg := replay.Config{
		Past: slices.Clone(r.journal), Seed: uint64(len(r.journal)), Edited: r.edited, Attended: r.attended, Write: r.write, Files: r,
		From: r.from, HasCompletedSteps: len(r.steps.kept) > 0,
		Redact: strings.NewReplacer(password, "***").Replace, Warn: func(text string) { r.printed = append(r.printed, text) },
	}
	script := compile(r.t, lua.New(helperFile{}), "x.lua", "local h = host('pve1') "+src)
	trial := func(root *replay.Scope) error {
		_, err := script.Run(root.In((&preview.Tracker{}).In(ctx)), lua.Call{API: lua.Declare(env), Seed: root.Seed()})
		return err
	}
	cfg.Review = replay.ReviewPast(cfg, r.choice, r.killed, trial)
	r.items = cfg.Review.Items
	if cfg.Review.Refusal != nil {
		return nil, cfg.Review.Refusal
	}
	if slices.ContainsFunc(r.items, func(item resume.Item) bool { return item.Action == resume.Ask }) {
		return nil, errDoubt
	}
	root := replay.New(cfg)
	require.NoError(r.t, root.RecordReview(ctx))
	call := lua.Call{API: lua.Declare(env), Seed: root.Seed(), Print: func(line string) { r.printed = append(r.printed, line) }}
	result, err := script.Run(root.In(ctx), call)
	if r.killed = ctx.Err() != nil; !r.killed {
		cfg.Past, cfg.Review = slices.Clone(r.journal), replay.Review{}
		if root.HasBegun() {
			require.NoError(r.t, replay.RecordAnswers(ctx, cfg, trial))
		}
		r.journal = append(r.journal, replay.Entry{Kind: replay.RunFailed})
	}
	return result.Values, err
}

// resumed runs a script that dies, and then resumes it.
func (r *recordedRun) resumed(src string) []lua.Value {
	_, err := r.process(src)
	require.ErrorIs(r.t, err, context.Canceled, src)
	values, err := r.process(src)
	require.NoError(r.t, err, src)
	return values
}
