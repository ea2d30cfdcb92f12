package machine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// processPrograms start, watch and end processes.
func processPrograms() map[string]Program {
	return map[string]Program{
		"sleep": runSleep, "timeout": runTimeout, "env": runEnv, "nohup": runNohup, "setsid": runSetsid, "xargs": runXargs, "kill": runKill, "ps": runPs,
		"pgrep": runPgrep, "pkill": runPgrep, "killall": runKillall, "pidof": runPidof, "flock": runFlock, "sudo": runSudo, "su": runSu, "runuser": runSu,
		"/usr/sbin/runuser": runSu, "nice": runWrapped, "ionice": runWrapped, "stdbuf": runWrapped, "chrt": runWrapped,
		"/usr/sbin/reboot": runPower, "/usr/sbin/poweroff": runPower, "/usr/sbin/halt": runPower, "/usr/sbin/shutdown": runPower, "time": runTime,
	}
}

// duration reads "1.5", "10s", "2m", "1h", "1d".
func duration(text string) (time.Duration, bool) {
	unit := time.Second
	units := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}
	if end := len(text) - 1; end >= 0 && units[text[end:]] != 0 {
		text, unit = text[:end], units[text[end:]]
	}
	if text == "infinity" {
		return 1 << 62, true
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n < 0 || n > 1e9 {
		return 0, false
	}
	return time.Duration(n * float64(unit)), true
}

func runSleep(ctx context.Context, p *Proc) int {
	if len(p.Argv) < 2 {
		return p.Fail(1, "missing operand")
	}
	total := time.Duration(0)
	for _, arg := range p.Args() {
		d, ok := duration(arg)
		if !ok {
			return p.Fail(1, "invalid time interval ‘%s’", arg)
		}
		total += d
	}
	return boolStatus(p.Machine.Sleep(ctx, total) == nil)
}

func runTimeout(ctx context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("+k:s:fpv", "kill-after=k", "signal=s", "foreground=f", "preserve-status=p", "verbose=v")
	if !ok || len(rest) < 2 {
		return p.Fail(125, "missing operand")
	}
	limit, valid := duration(rest[0])
	if !valid {
		return p.Fail(125, "invalid time interval ‘%s’", rest[0])
	}
	sig := SIGTERM
	if s := opts.last("s"); s != "" {
		if sig, ok = ParseSignal(s); !ok {
			return p.Fail(125, "‘%s’: invalid signal", s)
		}
	}
	child := p.child(rest[1:])
	if limit == 0 {
		return p.Machine.exec(ctx, child, p.files, nil)
	}
	cctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The child runs in the goroutine of timeout, whose stack has grown already: most scripts have a limit on each of their commands.
	guard := &timeLimit{signal: sig, cancel: cancel, m: p.Machine, session: sessionOf(ctx)}
	if !opts.has("f") {
		cctx = context.WithValue(cctx, timeLimitKey{}, guard)
	}
	if k, ok := duration(opts.last("k")); ok && opts.has("k") {
		guard.kill = func() func() bool {
			return p.Machine.clock.AfterFunc(k, func() {
				guard.signalJobs(SIGKILL)
				cancel(SIGKILL)
			})
		}
	}
	stop := p.Machine.deadline(limit, guard.expire)
	code := p.Machine.exec(cctx, child, p.files, guard.begin)
	stop()
	if !guard.end() || opts.has("p") || code == 128+int(SIGKILL) {
		return code
	}
	return 124
}

// timeLimit ends a child of timeout that takes too long.
type timeLimit struct {
	m       *Machine
	session *Session
	signal  Signal
	cancel  context.CancelCauseFunc
	kill    func() (stop func() bool) // begins the time after which it is killed; nil if it never is

	mu       sync.Mutex
	child    *process   // once it runs
	jobs     []*process // the others of its process group
	expired  bool
	over     bool
	stopKill func() bool
}

func (l *timeLimit) begin(child *process) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.child = child
}

// expire signals the child when its time is over.
func (l *timeLimit) expire() {
	l.mu.Lock()
	if l.over {
		l.mu.Unlock()
		return
	}
	l.expired = true
	if l.kill != nil {
		l.stopKill = l.kill()
	}
	child := l.child
	l.mu.Unlock()
	if child == nil {
		l.cancel(l.signal)
		return
	}
	child.signal(l.signal)
	l.signalJobs(l.signal)
}

type timeLimitKey struct{}

// joinTimeLimit puts a background job into the process group of the timeout that it runs under, if any.
func (m *Machine) joinTimeLimit(ctx context.Context, job *process) {
	l, _ := ctx.Value(timeLimitKey{}).(*timeLimit)
	if l == nil || l.m != m || l.session != job.session {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = append(l.jobs, job)
}

func (l *timeLimit) signalJobs(sig Signal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, job := range l.jobs {
		job.signal(sig)
	}
}

// end reports whether the child, which has ended, was out of time.
func (l *timeLimit) end() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.over = true
	if l.stopKill != nil {
		l.stopKill()
	}
	return l.expired
}

// realPatience is what timeout grants a program of real time in a lab whose clock runs fast: there the model's seconds
// pass while a busy computer has not yet run the program at all.
const realPatience = 2 * time.Second

// AddPatience grants programs more real time than realPatience, since what they have to read may grow.
func (m *Machine) AddPatience(more func() time.Duration) { m.patience.Store(&more) }

// deadline calls f when a limit has passed, in model time and, on a fast clock, a little real time too. After stop it begins no call.
func (m *Machine) deadline(limit time.Duration, f func()) (stop func()) {
	fast, ok := m.clock.(interface{ Speed() float64 })
	if !ok || fast.Speed() <= 1 {
		stop := m.clock.AfterFunc(limit, f)
		return func() { stop() }
	}
	var left atomic.Int32
	left.Store(2)
	passed := func() {
		if left.Add(-1) == 0 {
			f()
		}
	}
	// A longer limit gets more, or it would end together with a shorter one inside it.
	patience := realPatience + min(limit/20, time.Second)
	if more := m.patience.Load(); more != nil {
		patience += (*more)()
	}
	inReal, inModel := time.AfterFunc(min(limit, patience), passed), m.clock.AfterFunc(limit, passed)
	return func() {
		inReal.Stop()
		inModel()
	}
}

func runEnv(ctx context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("+iu:0C:S:", "ignore-environment=i", "unset=u", "chdir=C", "null=0")
	if !ok {
		return 125
	}
	if opts.has("S") {
		words := opts.last("S")
		if strings.ContainsAny(words, `'"\$#`) || strings.HasPrefix(strings.TrimSpace(words), "-") {
			return p.Fail(125, "option -S with quotes, variables or options is not simulated")
		}
		rest = append(strings.Fields(words), rest...)
	}
	env := maps.Clone(p.Env)
	if opts.has("i") {
		env = map[string]string{}
	}
	if len(rest) > 0 && rest[0] == "-" {
		env, rest = map[string]string{}, rest[1:]
	}
	for _, name := range opts.all("u") {
		delete(env, name)
	}
	for len(rest) > 0 && strings.Contains(rest[0], "=") {
		name, value, _ := strings.Cut(rest[0], "=")
		env[name] = value
		rest = rest[1:]
	}
	if len(rest) == 0 {
		end := "\n"
		if opts.has("0") {
			end = "\x00"
		}
		for _, name := range slices.Sorted(maps.Keys(env)) {
			io.WriteString(p.Stdout, name+"="+env[name]+end)
		}
		return 0
	}
	child := p.child(rest)
	child.Env = env
	if dir := opts.last("C"); dir != "" {
		child.Dir = dir
	}
	return p.runChild(ctx, child, "‘%s’: %s")
}

// runChild runs a program for a wrapper that complains in its own words if there is none.
func (p *Proc) runChild(ctx context.Context, child Proc, complaint string) int {
	path := cmp.Or(child.Env["PATH"], p.Env["PATH"])
	if _, err := lookup(p.view, child.Argv[0], path); err != nil && !p.Machine.passesOver(ctx, child.Argv[0]) {
		code := exitNotFound
		if !errors.Is(err, os.ErrNotExist) {
			code = exitNotExecutable
		}
		return p.Fail(code, complaint, child.Argv[0], Reason(err))
	}
	return p.Machine.exec(ctx, child, p.files, nil)
}

// runDetached runs a child that outlives the session. It waits for it unless the session goes; a signal to the wrapper
// goes to the child.
func (p *Proc) runDetached(ctx context.Context, child Proc, files descriptors) int {
	code := make(chan int, 1)
	cctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	kept := files.clone()
	p.Machine.wg.Go(func() {
		defer cancel(nil)
		c := p.Machine.exec(cctx, child, kept, nil)
		kept.release()
		code <- c
	})
	select {
	case c := <-code:
		return c
	case <-ctx.Done():
	}
	var sig Signal
	if errors.As(context.Cause(ctx), &sig) && sig != SIGHUP {
		cancel(sig)
		return <-code
	}
	return 128 + int(SIGHUP)
}

func runNohup(ctx context.Context, p *Proc) int {
	args := p.Args()
	if len(args) > 0 && args[0] == "--" {
		args = args[1:]
	}
	if len(args) == 0 {
		return p.Fail(125, "missing operand")
	}
	return p.runDetached(ctx, p.child(args), p.files)
}

func runSetsid(ctx context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("+cfw", "ctty=c", "fork=f", "wait=w")
	if !ok || len(rest) == 0 {
		return 1
	}
	if !opts.has("f") {
		return p.runDetached(leaveSession(ctx), p.child(rest), p.files)
	}
	child, files := p.child(rest), p.files.clone()
	p.Machine.background(leaveSession(ctx), func(ctx context.Context) {
		p.Machine.exec(ctx, child, files, nil)
		files.release()
	})
	return 0
}

func runWrapped(ctx context.Context, p *Proc) int {
	_, rest, ok := p.getopt("+n:c:p:i:o:e:fr")
	if !ok || len(rest) == 0 {
		return 0
	}
	return p.runChild(ctx, p.child(rest), "‘%s’: %s")
}

func runTime(ctx context.Context, p *Proc) int {
	_, rest, ok := p.getopt("+p")
	if !ok || len(rest) == 0 {
		return 0
	}
	before := p.Machine.Uptime()
	code := p.runChild(ctx, p.child(rest), "cannot run %s: %s")
	return p.quit(code, "real %.2f\nuser 0.00\nsys 0.00", (p.Machine.Uptime() - before).Seconds())
}

func runPower(_ context.Context, p *Proc) int {
	if p.UID != 0 {
		return p.Fail(1, "must be superuser.")
	}
	reboot := p.Name() == "reboot" || slices.Contains(p.Args(), "-r")
	if slices.Contains(p.Args(), "-c") {
		return 0
	}
	p.Machine.Shutdown(reboot)
	return 0
}
