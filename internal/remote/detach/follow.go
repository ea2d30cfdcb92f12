package detach

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// chunk is how many bytes of each stream one look brings.
const chunk = 262144

// lookScript tells the state of the job and what it has printed since. The status is read before the output, so that
// the output behind an ended job is complete. $1 folder, $2 unit, $3 nonce, $4 and $5 how much is known already.
const lookScript = "# look at the job\n" + isRunning + `state=gone rc=- nonce=
[ -r "$1/job" ] && read -r hash run nonce <"$1/job"
if [ "$nonce" != "$3" ]; then echo "replaced -"; exit 0; fi
if [ -s "$1/rc" ]; then state=done; read -r rc <"$1/rc"
elif running "$1" "$2"; then state=running; fi
echo "$state $rc"
range="iflag=skip_bytes,count_bytes bs=16384 count=$6 status=none"
[ ! -s "$1/err" ] || dd if="$1/err" skip="$5" $range >&2 || exit
[ ! -s "$1/out" ] || exec dd if="$1/out" skip="$4" $range
`

// look is one look at a job.
type look struct {
	state    string // running, done, gone, replaced; empty if the poll was skipped
	exit     int
	out, err []byte
}

// nothingToFetch returns a shell test that holds while a poll can be skipped, which costs the node no process.
// sinceFetch is how long ago the job's output was last fetched.
func (j *job) nothingToFetch(ctx context.Context, sinceFetch time.Duration) string {
	dir := shellescape.Quote(j.dir)
	running := fmt.Sprintf("[ -d %s/%s.service ] && [ -e %[3]s/job ] && [ ! -s %[3]s/rc ]", unitGroups, j.unit, dir)
	if isUnhurried(ctx) && sinceFetch < unhurriedOutputPause {
		return running
	}
	return running + fmt.Sprintf(" && [ ! -s %[1]s/out ] && [ ! -s %[1]s/err ]", dir)
}

// look polls the job once. If the shell test skipIf holds on the node, the result may be empty.
func (j *job) look(ctx context.Context, c transport.Conn, out, err *stream, skipIf string) (look, error) {
	cmd := transport.Command{Script: lookScript, EmptyIf: skipIf, Argv: []string{
		j.dir, j.unit, j.nonce, strconv.FormatInt(out.seen, 10), strconv.FormatInt(err.seen, 10), strconv.Itoa(chunk),
	}}
	res, failed := c.Run(ctx, cmd)
	if failed != nil {
		return look{}, failed
	}
	if failed := res.Err(cmd); failed != nil {
		return look{}, failed
	}
	head, rest, _ := bytes.Cut(res.Stdout, []byte("\n"))
	state, status, _ := strings.Cut(string(head), " ")
	l := look{state: state, out: rest, err: res.Stderr}
	if state == "done" {
		if l.exit, failed = strconv.Atoi(status); failed != nil {
			return look{}, fmt.Errorf("invalid exit status %q", status)
		}
	}
	return l, nil
}

// follow looks at the job until it has ended. Looks that fail, because the connection is away for a while, are made
// again until the time is up: limited is ctx with the job's limit.
func (j *job) follow(ctx, limited context.Context, c transport.Conn) (transport.Result, error) {
	out, err := newStream(j.Command, transport.Stdout), newStream(j.Command, transport.Stderr)
	result := func() transport.Result { return transport.Captured(&out.kept, &err.kept, j.Command.Secrets, 0) }
	pause, waited, silent, gone := firstPause, time.Duration(0), time.Duration(0), 0
	var last error
	var fetchedAfter time.Duration
	for {
		l, failed := j.look(limited, c, out, err, j.nothingToFetch(ctx, waited-fetchedAfter))
		if l.state != "" {
			fetchedAfter = waited
		}
		if failed != nil {
			if limited.Err() == nil {
				last = failed
			}
		} else {
			last = nil
			news := out.add(l.out)
			news = err.add(l.err) || news
			switch {
			case l.state == "done" && len(l.out) < chunk && len(l.err) < chunk: // nothing is left behind a look that was not full
				out.end()
				err.end()
				r := result()
				r.Exit = l.exit
				return r, nil
			case l.state == "replaced":
				return result(), fmt.Errorf("the job's files are gone: the node was rebooted, or somebody removed %s", j.dir)
			case l.state == "gone":
				// It may have ended between the two questions of one look; twice is no chance.
				if gone++; gone > 1 && !news {
					return result(), fmt.Errorf("the job was killed before it wrote an exit status: see `journalctl -u %s` on the node", j.unit)
				}
			}
			if news {
				silent = 0
			}
			if l.state == "done" {
				continue // the rest of the output
			}
		}
		if j.sleep(limited, pause) != nil || limited.Err() != nil {
			return result(), j.left(ctx, last)
		}
		waited += pause
		silent += pause
		pause = max(pauseAfter(waited, silent), leastPause(ctx, waited))
	}
}

type unhurriedKey struct{}

// unhurriedOutputPause is how long the output of a running, unhurried job may stay on the node.
const unhurriedOutputPause = 2 * time.Second

func isUnhurried(ctx context.Context) bool { return ctx.Value(unhurriedKey{}) != nil }

// Unhurried makes jobs under the returned context be polled less often. Fetching their output starts a program on the host.
func Unhurried(ctx context.Context) context.Context {
	return context.WithValue(ctx, unhurriedKey{}, true)
}

// leastPause is the shortest pause between two polls of an unhurried job, and 0 for any other.
func leastPause(ctx context.Context, waited time.Duration) time.Duration {
	const share, most = 4, time.Second
	if !isUnhurried(ctx) {
		return 0
	}
	return min(waited/share, most)
}

// pauseAfter is how long to leave a job alone that has been followed for a while and has said nothing for a part of that.
func pauseAfter(waited, silent time.Duration) time.Duration {
	talking := min(waited/talkShare, talkPause)
	return max(firstPause, talking, min(silent/pauseShare, longPause), min(silent/silentShare, silentPause))
}

// left is the error of a job that is followed no longer and goes on.
func (j *job) left(ctx context.Context, last error) error {
	why := fmt.Errorf("it did not finish within %s", humanize.Span(j.Timeout))
	if ctx.Err() != nil {
		why = context.Cause(ctx)
	}
	if last != nil {
		why = fmt.Errorf("%w (the last poll failed: %w)", why, last)
	}
	return &LeftError{Unit: j.unit, Folder: j.dir, Cause: why}
}

// LeftError is a job that is still running on the node and was left alone.
type LeftError struct {
	Unit, Folder string
	Cause        error
}

func (e *LeftError) Error() string {
	return fmt.Sprintf("%v; the job was left running: check with `systemctl status %s; tail %s/out %s/err` on the node", e.Cause, e.Unit, e.Folder, e.Folder)
}

// Unwrap gives the reason.
func (e *LeftError) Unwrap() error { return e.Cause }

// stream collects what a job prints, and tells whole lines as they come.
type stream struct {
	of      transport.Stream
	tell    func(transport.Stream, string)
	seen    int64
	kept    transport.Capture
	secrets *secret.Redactor
	line    []byte // the beginning of a line whose end has not come
}

func newStream(c transport.Command, of transport.Stream) *stream {
	return &stream{of: of, tell: c.Output, secrets: c.Secrets, kept: transport.NewCapture(c, of)}
}

// add takes output in and reports whether there was any.
func (s *stream) add(data []byte) bool {
	s.seen += int64(len(data))
	s.kept.Add(data)
	if s.tell == nil {
		return len(data) > 0
	}
	rest := data
	for {
		line, after, whole := bytes.Cut(rest, []byte("\n"))
		if !whole {
			break
		}
		s.tell(s.of, string(append(s.line, line...)))
		s.line, rest = s.line[:0], after
	}
	s.line = transport.EmitPieces(append(s.line, rest...), s.secrets, func(piece string) { s.tell(s.of, piece) })
	return len(data) > 0
}

// end tells a last line without an end.
func (s *stream) end() {
	if s.tell != nil && len(s.line) > 0 {
		s.tell(s.of, string(s.line))
		s.line = nil
	}
}
