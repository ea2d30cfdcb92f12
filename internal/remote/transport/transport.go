// Package transport is the contract between what pxrun wants done on a host and the connection that does it. It holds
// no SSH: internal/remote/sshx implements Conn for real hosts, internal/testkit for tests. Decorators (read-only, prefetch,
// trace) are Middleware.
package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/secret"
)

// Stream names one of the two output streams of a command.
type Stream int

// The two streams.
const (
	Stdout Stream = iota
	Stderr
)

// Command is one thing to run on a host. The zero value of every field but Argv and Script is a good default.
type Command struct {
	// Argv is the program and its arguments, unquoted; the connection quotes. With Script set it holds the script's
	// positional parameters $1, $2, ….
	Argv []string
	// Script is a POSIX sh (dash) program. It runs in a shell of its own: exit, cd and variables do not leak.
	Script string
	// Stdin is fed to the command. Without it the command reads from /dev/null. Secrets travel here, never in Argv.
	Stdin []byte
	// Env is added to the environment. LC_ALL is Locale unless Env sets it. Env may be seen by other processes of the same user.
	Env map[string]string
	// Mutates says that the command may change the host. Connections used for planning refuse such commands, and the
	// lab fails a test in which a command that is not marked changed something.
	Mutates bool
	// Timeout bounds the whole call, with the wait for a connection and a session; 0 means DefaultTimeout. Reaching it
	// kills the remote command (*TimeoutError), or keeps it from being sent (*UnreachableError). A command that mutates
	// has all of it again once it is sent. In a batch it counts from the end of the command before.
	Timeout time.Duration
	// Output receives complete lines while the command runs. It must not block for long. May be nil.
	Output func(stream Stream, line string)
	// OutputBlocks allows one call of Output for many lines, separated by newlines, when they arrive together.
	OutputBlocks bool
	// Quiet keeps the output of a command that mutates out of the events of a run, where it is the content of a file.
	Quiet bool `json:"-"`
	// Secrets, if set, keeps a cut of the output from splitting one: in a long line, and around what a Result leaves out.
	Secrets *secret.Redactor `json:"-"`
	// EmptyIf is an optional shell test. If it holds, the connection may report an empty success without starting a process.
	// The test runs in a shared shell, without Argv and Env, so it must consist of "[ … ]" commands alone.
	EmptyIf string `json:"-"`
	// InShell lets a connection run Script in a shared shell, which saves a process. The script must not exit, and must change
	// nothing of the shell but variables whose names begin with "__". It gets neither Stdin nor Env, and prints only errors.
	InShell bool `json:"-"`
	// Own asks for a session of its own: for commands that must be killed alone or that print without end.
	Own bool
	// Sheltered is for a command of the user that may install packages. While it does, neither its limit nor its context kills
	// it, and it outlives the connection. It first waits for installations that an earlier connection has left that way.
	Sheltered bool `json:"-"`
	// Receipt, if set, is a word under which the host notes the start and the end of the command in ReceiptFile, even after the
	// connection is gone. A status in OKExit is a success. In a session of its own, only the start is noted.
	Receipt string `json:"-"`
	OKExit  []int  `json:"-"`
	// Warn is told that a sheltered command waits, or is left running. May be nil.
	Warn func(text string) `json:"-"`
	// Abridge lets a Result leave out the middle of a long output: for commands whose output is shown to people or
	// ignored. Without it the output is whole, or the error is a *CutError.
	Abridge bool `json:"-"`
	// Keep is how many bytes of standard output a Result keeps beyond AnswerLimit, or OutputLimit.
	Keep int `json:"-"`
	// Request, if set, is the API request that Argv stands for. A connection that can send it does not run Argv.
	Request *Request `json:"-"`
	// Reads, if set, lists the reads that Script makes. Only package frame sets and interprets it.
	Reads any `json:"-"`
}

// ReceiptFile is a shell word for the file with the notes of a user's commands. A line is RECEIPT:SECONDS:PID at the start, with
// the time limit and the shell's process. At the end, it is RECEIPT after a success, and RECEIPT:failed otherwise.
// The file outlives the lease, whose script rotates it.
const ReceiptFile = `"/run/lock/pxrun.$LOGNAME"`

// DefaultTimeout bounds a command that names no other limit.
const DefaultTimeout = 60 * time.Second

// ExitKilled is the exit status of a command that SIGKILL has ended.
const ExitKilled = 137

// Result is how a command ended.
type Result struct {
	Stdout, Stderr []byte
	// Dropped is how many bytes were left out of the middle of both streams together: 0 without Command.Abridge.
	Dropped int64
	// Exit is the exit status; 128+n for a command killed by signal n.
	Exit     int
	Duration time.Duration
	// Cached says that the answer was fetched beforehand, by Prefetch.
	Cached bool
}

// Out returns standard output without its final newline.
func (r Result) Out() string { return strings.TrimRight(string(r.Stdout), "\n") }

// Err returns nil for exit 0 and an *ExitError otherwise.
func (r Result) Err(c Command) error {
	if r.Exit == 0 {
		return nil
	}
	return &ExitError{Command: c.String(), Exit: r.Exit, Stdout: string(r.Stdout), Stderr: string(r.Stderr)}
}

// String shows the command for people: arguments separated by spaces, or the first line of a script. Not for a shell.
func (c Command) String() string {
	if c.Script == "" {
		return strings.Join(c.Argv, " ")
	}
	first, _, more := strings.Cut(strings.TrimSpace(c.Script), "\n")
	if more {
		first += " …"
	}
	return first
}

// ExitError is a command that ran and failed.
type ExitError struct {
	Command        string
	Exit           int
	Stdout, Stderr string
}

// Error names the command, its status and the last line that it printed on stderr (or else stdout).
func (e *ExitError) Error() string {
	text := fmt.Sprintf("%s: exit %d", e.Command, e.Exit)
	for _, out := range []string{e.Stderr, e.Stdout} {
		if lines := strings.Split(strings.TrimSpace(out), "\n"); lines[len(lines)-1] != "" {
			return text + ": " + lines[len(lines)-1]
		}
	}
	return text
}

// File is a file to be put on a host.
type File struct {
	Path string
	// Mode 0 leaves the mode of an existing file, or the umask's. Owner and Group "" likewise. pmxcfs (/etc/pve)
	// supports none of them. The mode 0000 is safefile.NoAccess.
	Mode         fs.FileMode
	Owner, Group string
	Content      io.Reader
	Size         int64
	// Secret gives a new file without a Mode the mode 0600.
	Secret bool
}

// Conn is an authenticated connection to one host, safe for concurrent use. It outlives single sessions and reconnects
// for commands that do not mutate; a mutating command whose end is not known returns *LostError and is never repeated.
type Conn interface {
	// Run runs one command. The error is nil whenever the command ran to its end, whatever its exit status, unless
	// it is a *CutError.
	Run(ctx context.Context, c Command) (Result, error)
	// Batch runs commands one after the other in one round trip where it can. Results stand in the commands' order.
	// A failing command does not stop those after it. Commands with Own or large Stdin may cost a round trip more.
	Batch(ctx context.Context, cs []Command) ([]Result, error)
	// Put streams a file to the host and replaces its path in one step, with the guarantees of package safefile.
	Put(ctx context.Context, f File) error
	// Get streams a file from the host.
	Get(ctx context.Context, path string, w io.Writer) error
	Close() error
}

// Middleware decorates a connection.
type Middleware func(Conn) Conn

// UnreachableError is a host that could not be connected to, or refused the login. Nothing was changed on it.
type UnreachableError struct {
	Host string
	// Phase is what was being done: resolve, connect, handshake, host key, authenticate.
	Phase string
	Cause error
	// Hint is what to do next.
	Hint string
}

func (e *UnreachableError) Error() string { return e.Host + ": " + e.Phase + ": " + e.Cause.Error() }

// Unwrap gives the cause.
func (e *UnreachableError) Unwrap() error { return e.Cause }

// Explain is what people are told of an error: its text, and below it what to do next if somebody knows.
func Explain(err error) string {
	if e, ok := errors.AsType[*UnreachableError](err); ok && e.Hint != "" {
		return err.Error() + "\n" + e.Hint
	}
	return err.Error()
}

// LostError is a connection that went away while a command ran: whether it finished is not known.
type LostError struct {
	Host, Command string
	Cause         error
}

func (e *LostError) Error() string {
	return fmt.Sprintf("%s: connection lost during %q, its outcome is not known: %v", e.Host, e.Command, e.Cause)
}

// Unwrap gives the cause.
func (e *LostError) Unwrap() error { return e.Cause }

// TimeoutError is a command that did not end within its time and was killed. It is a context.DeadlineExceeded.
type TimeoutError struct {
	Host, Command string
	After         time.Duration
	// LastError is the last line of the command's error output, which may say what it waited for.
	LastError string
}

func (e *TimeoutError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %s: killed after %s (timeout): %s", e.Host, e.Command, humanize.Span(e.After), e.LastError), ": ")
}

// Unwrap lets errors.Is see a deadline.
func (e *TimeoutError) Unwrap() error { return context.DeadlineExceeded }

// ErrInstalling is in the error of a sheltered command that has waited in vain.
var ErrInstalling = errors.New("an earlier package installation")
