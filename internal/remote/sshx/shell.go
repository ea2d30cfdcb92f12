package sshx

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
	"golang.org/x/crypto/ssh"
)

// shell is one remote sh that runs command after command. Commands are written to its input; their outputs come back
// framed on two streams. One goroutine opens it and reads its output, one reads its error output, one writes; all end with the
// channel.
type shell struct {
	link *link

	opened chan struct{} // closed when commands may be written, or the shell has failed
	ready  *call         // the first frame: everything before it is noise of the login shell
	ended  chan struct{} // closed when both streams have ended
	dead   chan struct{} // closed when nothing is left of the shell, or it could not be opened

	text    chan *[]byte // commands on their way out, from texts
	channel ssh.Channel  // set before opened is closed
	err     error        // why it could not be opened; set before dead is closed
	garbled error
	// sheltered says that it has run a sheltered command, which may have left an installation in the background.
	sheltered bool
	// relayed says that startRelays has run. needsDefinition says that the new shell has not got its first line yet.
	relayed, needsDefinition bool

	mu        sync.Mutex
	abandoned bool
	queue     [2][]*call // calls that each stream has not ended yet
}

// texts are buffers for commands.
var texts = sync.Pool{New: func() any { return new([]byte) }}

// newShell starts to open a shell. The caller has taken its place in the pool.
func newShell(l *link) *shell {
	s := &shell{link: l, opened: make(chan struct{}), ended: make(chan struct{}), dead: make(chan struct{}), text: make(chan *[]byte)}
	marker := newMarker()
	s.ready = newCall(marker, transport.Command{})
	s.push(s.ready)
	if !l.spawn(func() { s.serve(marker) }) {
		s.err = &lostShellError{cause: errClosed}
		close(s.opened)
		close(s.dead)
	}
	return s
}

// serve opens the channel and reads until its end.
func (s *shell) serve(ready string) {
	defer close(s.dead)
	channel, requests, err := s.link.openChannel()
	if err != nil {
		s.err = err
		close(s.opened)
		return
	}
	closed := make(chan struct{})
	s.mu.Lock()
	s.channel = channel
	abandoned := s.abandoned
	s.mu.Unlock()
	s.link.spawn(func() { s.write(requests, closed) })
	if abandoned {
		_ = channel.Close()
	}
	var defining conc.WaitGroup
	if s.link.become.password {
		word := newMarker() + ": "
		s.ready.observe = s.link.become.answer(word, channel)
		err = requestExec(channel, s.link.become.prefix(word)+"/bin/sh -c "+quote(s.link.announce+shellAfterSudo(ready)))
		defining.Go(s.define)
	} else {
		err = s.start(ready)
		close(s.opened)
	}
	if err != nil {
		_ = channel.Close()
	}
	var streams conc.WaitGroup
	streams.Go(func() { s.read(transport.Stderr, channel.Stderr()) })
	s.read(transport.Stdout, channel)
	streams.Wait()
	close(s.ended)
	defining.Wait()
	_ = channel.Close() // the far end may still wait for ours
	// A session counts against the server's limit until it has closed its side.
	limit := time.NewTimer(endStep)
	defer limit.Stop()
	select {
	case <-closed:
	case <-limit.C:
	}
}

// write passes commands on until the end of the shell; a write that fails shows as that end. It also refuses what the
// server asks for, and closes closed when that can be nothing any more.
func (s *shell) write(requests <-chan *ssh.Request, closed chan<- struct{}) {
	for {
		select {
		case text := <-s.text:
			_, _ = s.channel.Write(*text)
			texts.Put(text)
		case r, ok := <-requests:
			switch {
			case !ok:
				requests = nil
				close(closed)
			case r.WantReply:
				_ = r.Reply(false, nil)
			}
		case <-s.dead:
			return
		}
	}
}

// start asks for the shell and writes its first line. No answer is awaited: a refusal shows as the end of the channel.
func (s *shell) start(ready string) error {
	if err := requestExec(s.channel, s.link.become.prefix("")+"/bin/sh"); err != nil {
		return err
	}
	_, err := io.WriteString(s.channel, leaveZsh(s.link.become.prefix(""))+s.link.announce+shellStart(ready))
	return err
}

// define writes the first line of a shell under sudo. What is written before sudo has asked would be taken for the
// password, so it waits for the shell's word.
func (s *shell) define() {
	defer close(s.opened)
	select {
	case <-s.ready.done:
		_, _ = io.WriteString(s.channel, definition+"\n") // a failure shows as the end of the shell
	case <-s.ended:
	}
}

// requestExec starts a command in a session without waiting for the server to agree.
func requestExec(channel ssh.Channel, command string) error {
	_, err := channel.SendRequest("exec", false, ssh.Marshal(struct{ Command string }{command}))
	return err
}

// read cuts one stream into the outputs of the calls.
func (s *shell) read(stream transport.Stream, r io.Reader) {
	buf := make([]byte, smallBuffer)
	for {
		n, err := r.Read(buf)
		p := buf[:n]
		for len(p) > 0 {
			c := s.front(stream)
			if c == nil {
				break // a background process of an earlier command still talks
			}
			rest, ended, bad := c.feed(stream, p)
			if bad != nil {
				s.fail(bad)
				return
			}
			if ended {
				s.pop(stream)
			}
			p = rest
		}
		if err != nil {
			return
		}
		buf = nextBuffer(buf, n)
	}
}

// A stream is read into a small buffer until it has filled one: hundreds of hosts mostly print little.
const (
	smallBuffer = 512
	largeBuffer = 32 << 10
)

// nextBuffer is the buffer to use after a read of n bytes into buf.
func nextBuffer(buf []byte, n int) []byte {
	if n == len(buf) && n < largeBuffer {
		return make([]byte, 4*n)
	}
	return buf
}

func (s *shell) fail(err error) {
	s.mu.Lock()
	s.garbled = err
	s.mu.Unlock()
	_ = s.channel.Close()
}

func (s *shell) push(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stream := range c.streams {
		s.queue[stream] = append(s.queue[stream], c)
	}
}

func (s *shell) front(stream transport.Stream) *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue[stream]) == 0 {
		return nil
	}
	return s.queue[stream][0]
}

func (s *shell) pop(stream transport.Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue[stream][0] = nil // or an idle shell would keep the output alive
	s.queue[stream] = s.queue[stream][1:]
}

// alive reports whether the shell can be given commands.
func (s *shell) alive() bool {
	select {
	case <-s.dead:
		return false
	default:
		return true
	}
}

// run writes commands in one go and waits for them in turn. It returns the results up to the first that has none. After
// an error the shell must not be used again. first is ctx with the limit of the first command; that of each later one begins
// when the one before it has ended. No result and no error means that nothing ran, because an installation may be running.
func (s *shell) run(ctx, first context.Context, commands []transport.Command) ([]transport.Result, error) {
	if err := cmp.Or(s.awaitOpen(first), first.Err()); err != nil {
		return nil, err
	}
	if len(commands) > 0 {
		var cancel context.CancelFunc
		first, cancel = runLimit(ctx, first, commands[0])
		defer cancel()
	}
	text := texts.Get().(*[]byte)
	*text = slices.Grow((*text)[:0], sizeHint(commands))
	calls, check := s.queueCalls(text, commands)
	// Written beside the waiting: a long list fills the channel's window while its first outputs already come back.
	select {
	case s.text <- text:
	case <-s.dead: // it shows where the answers are awaited
	case <-first.Done():
	}
	if err := s.awaitReady(ctx, first, commands); err != nil {
		return nil, err
	}
	if bytes.Contains(s.ready.result().Stdout, []byte(replacedWord+"\n")) {
		s.link.replaced.Store(true)
	}
	if i := slices.IndexFunc(commands, isSheltered); i >= 0 {
		if runs, err := s.awaitShelter(ctx, first, check, calls[len(calls)-1], commands[i]); !runs {
			return nil, err
		}
		if s.lacksRelays(commands) {
			s.relayed = true
			s.needsDefinition = true
		}
	}
	results := make([]transport.Result, 0, len(commands))
	for i, command := range commands {
		limited, cancel := first, func() {}
		if i > 0 {
			limited, cancel = limit(ctx, command)
		}
		r, err := s.await(ctx, limited, calls[i], command)
		cancel()
		if err != nil {
			return results, err
		}
		results = append(results, r)
		if endedShell(commands, results) {
			break
		}
	}
	s.link.wire.relax()
	return results, nil
}

// queueCalls writes the lines of some commands into an empty buffer, and queues their calls. For check, see shelterLines.
func (s *shell) queueCalls(text *[]byte, commands []transport.Command) (calls []*call, check *call) {
	markers := make([]string, len(commands))
	firstRead := firstTrailingRead(commands)
	var frameEnds strings.Builder
	for i, c := range commands {
		markers[i] = newMarker()
		frameEnds.WriteString(frameEnd(c, markers[i]))
		*text = appendLine(*text, c, markers[i])
		if i >= firstRead {
			*text = appendExitIfKilled(*text)
		}
	}
	if slices.ContainsFunc(commands, isSheltered) {
		*text, check = s.shelterLines(*text, frameEnds.String(), s.lacksRelays(commands))
	}
	if s.needsDefinition {
		*text = slices.Insert(*text, 0, []byte(definition+"\n")...)
		s.needsDefinition = false
	}
	calls = make([]*call, len(commands))
	for i, c := range commands {
		calls[i] = newCall(markers[i], c)
		s.push(calls[i])
	}
	return calls, check
}

// awaitOpen waits until commands can be written.
func (s *shell) awaitOpen(ctx context.Context) error {
	return s.awaitStart(ctx, s.opened, func() error {
		s.stop()
		return ctx.Err()
	})
}

// awaitReady waits until the login shell has given way to ours. The commands that were sent may be running before that
// is known here.
func (s *shell) awaitReady(ctx, limited context.Context, sent []transport.Command) error {
	return s.awaitStart(limited, s.ready.done, func() error {
		if len(sent) == 0 {
			s.stop()
			return limited.Err()
		}
		first := sent[0]
		first.Mutates = mutates(sent)
		return s.giveUp(ctx, first, "")
	})
}

// awaitStart returns the error of abort if ctx ends first.
func (s *shell) awaitStart(ctx context.Context, began <-chan struct{}, abort func() error) error {
	select {
	case <-began:
		if s.err == nil {
			return nil
		}
	default:
		limit := time.NewTimer(s.link.timeout)
		defer limit.Stop()
		select {
		case <-began:
		case <-s.dead:
		case <-ctx.Done():
			return abort()
		case <-limit.C:
			s.stop()
			return s.link.unreachable("shell", fmt.Errorf("the login shell did not start /bin/sh within %s%s", humanize.Span(s.link.timeout), s.said()),
				loginShellHint)
		}
	}
	if s.err != nil {
		return s.err
	}
	select {
	case <-began:
		return nil
	default:
		return s.link.noShell(s.said(), &lostShellError{sent: true})
	}
}

// said gives what the login shell printed instead of starting ours.
func (s *shell) said() string {
	if s.alive() {
		return "" // it is still being written
	}
	return s.ready.said()
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "; ")
}

// await waits for one call within its command's time.
func (s *shell) await(ctx, limited context.Context, c *call, command transport.Command) (transport.Result, error) {
	start := time.Now()
	finish := func() transport.Result {
		r := c.result()
		r.Duration = time.Since(start)
		return r
	}
	select {
	case <-c.done:
		return finish(), nil
	default:
	}
	select {
	case <-c.done:
		return finish(), nil
	case <-s.dead:
		if c.finished() {
			return finish(), nil
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.garbled != nil {
			return transport.Result{}, s.garbled
		}
		return transport.Result{}, &lostShellError{sent: true, cause: s.link.whyDead("the remote shell ended")}
	case <-limited.Done():
	}
	return transport.Result{}, s.giveUp(ctx, command, c.sinks.lastError())
}

// giveUp ends a command that was cancelled or has reached its limit, unless it is installing packages.
func (s *shell) giveUp(ctx context.Context, command transport.Command, lastError string) error {
	cause := s.link.killed(ctx, command, lastError)
	var spare func() error
	if s.sheltered {
		spare = func() error { return s.link.spare(ctx, command, s.pid()) }
	}
	return cmp.Or(s.stopUnless(spare, mayLeaveLocks(command, cause)), cause)
}

// lostShellError is a shell or session that ended before its commands. If nothing was sent, nothing can have run.
type lostShellError struct {
	sent  bool
	cause error
}

func (e *lostShellError) Error() string { return e.cause.Error() }
func (e *lostShellError) Unwrap() error { return e.cause }

// stop ends the shell and what runs in it. One that is still being opened ends when it is open.
func (s *shell) stop() { _ = s.stopUnless(nil, false) } // nothing can object

// stopUnless is stop with the question of endSession.
func (s *shell) stopUnless(spare func() error, sweep bool) error {
	s.mu.Lock()
	channel := s.channel
	s.abandoned = true
	s.mu.Unlock()
	if channel == nil {
		return nil
	}
	return s.link.endSession(spare, channel, s.dead, s.pid, sweep)
}

// pid is the remote process id, 0 while it is not known.
func (s *shell) pid() int {
	if !s.ready.finished() {
		return 0
	}
	return s.ready.status[transport.Stdout]
}

// hangUp ends a shell that runs nothing: sshd closes its input.
func (s *shell) hangUp() {
	s.mu.Lock()
	channel := s.channel
	s.abandoned = true
	s.mu.Unlock()
	if channel != nil {
		_ = channel.Close()
	}
}
