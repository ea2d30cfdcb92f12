package api

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

var verbs = map[string]string{
	http.MethodGet: "get", http.MethodPost: "create", http.MethodPut: "set", http.MethodDelete: "delete",
}

// arguments are those of pvesh for a request.
func arguments(r *transport.Request, params url.Values) []string {
	argv := []string{verbs[r.Method], r.Path}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		for _, value := range params[name] {
			argv = append(argv, "--"+name, value)
		}
	}
	return append(argv, "--output-format", "json")
}

// fromStdin is pvesh with its arguments on standard input. The module reads @ARGV while it is loaded, so it cannot be
// loaded with -M.
const fromStdin = `BEGIN { local $/ = "\0"; chomp(@ARGV = <STDIN>) } use PVE::CLI::pvesh; PVE::CLI::pvesh->run_cli_handler()`

// oneStorage makes Proxmox VE take all storages for disabled but that of the first argument and its base, in the
// memory of one process. For the status of one it would activate them all, and wait for each that is dead.
const oneStorage = `BEGIN { $id = shift } use PVE::Storage; my $all = \&PVE::Storage::storage_info; ` +
	`*PVE::Storage::storage_info = sub { my $ids = $_[0]{ids}; my ($base) = split /:/, ($ids->{$id} // {})->{base}; ` +
	`$ids->{$_}{disable} = 1 for grep { $_ ne $id && $_ ne $base } keys %$ids; goto &$all }; `

// OneStorage is the command line of pvesh or pvesm for a question about the status of one storage.
func OneStorage(id, tool string, args ...string) []string {
	program := oneStorage + "use PVE::CLI::" + tool + "; PVE::CLI::" + tool + "->run_cli_handler()"
	return append([]string{"perl", "-e", program, "--", id}, args...)
}

var statusPath = lazy.Compile(`^/nodes/[^/]+/storage/([^/]+)/status$`)

// statusOf is the storage whose status a request reads, or "".
func statusOf(r *transport.Request) string {
	if m := statusPath.FindStringSubmatch(r.Path); m != nil && r.Method == http.MethodGet {
		return m[1]
	}
	return ""
}

// Pvesh is the command that makes an API call without pveproxy. Other commands are returned as they are.
func Pvesh(c transport.Command) transport.Command {
	r := c.Request
	if r == nil {
		return c
	}
	c.Request = nil
	if r.SecretAnswer || len(r.Secrets) > 0 { // an error may quote a secret
		c.Output = nil
	}
	if len(r.Secrets) == 0 && !oversized(r) {
		if id := statusOf(r); id != "" {
			c.Argv = OneStorage(id, "pvesh", arguments(r, r.Reveal())...)
		}
		return c
	}
	words := arguments(r, r.Reveal())
	if len(r.Secrets) > 0 {
		// For a path of another node pvesh would start ssh, with all parameters as arguments.
		words = slices.Insert(words, 0, "--noproxy")
	}
	c.Argv, c.Stdin = []string{"perl", "-e", fromStdin}, []byte(strings.Join(words, "\x00"))
	return c
}

// killMargin lets the host end a pvesh before its session is given up.
const killMargin = 4 * time.Second

// RunPvesh makes an API call by pvesh, which run starts on the host. A read that may hang is ended by the host itself,
// even if the connection is gone by then.
func RunPvesh(ctx context.Context, host string, call transport.Command,
	run func(context.Context, transport.Command) (transport.Result, error),
) (transport.Result, error) {
	c, limit, guarded := Pvesh(call), cmp.Or(call.Timeout, transport.DefaultTimeout), mayHang(call.Request)
	if guarded {
		seconds := strconv.Itoa(int(math.Ceil(limit.Seconds())))
		c.Argv = append([]string{"timeout", "-s", "KILL", seconds}, c.Argv...)
		c.Own, c.Timeout = true, limit+killMargin
	}
	r, err := run(ctx, c)
	// Name the call, not the Perl program.
	if lost, ok := errors.AsType[*transport.LostError](err); ok {
		lost.Command = call.String()
	}
	if late, ok := errors.AsType[*transport.TimeoutError](err); ok {
		late.Command = call.String()
	}
	if guarded && err == nil && (r.Exit == 124 || r.Exit == 137) {
		return r, &transport.TimeoutError{Host: host, Command: call.String(), After: limit}
	}
	return r, err
}

var (
	// noise is what pvesh prints on standard error besides the failure.
	noise         = lazy.Compile(`^(trying to acquire |OK$|user config - ignore )`)
	unknownOption = lazy.Compile(`^Unknown option: (\S+)$`)
	perlPlace     = lazy.Compile(` at /\S+ line \d+(, <\w+> \w+ \d+)?\.?$`)
)

const badParameters = "400 Parameter verification failed."

// refusal is the message of a failed call in one line, and the same whether pvesh or pveproxy has told it.
func refusal(stderr string) string {
	stderr, _, _ = strings.Cut(stderr, "\npvesh ") // the usage
	var lines, unknown []string
	for line := range strings.Lines(stderr) {
		line = perlPlace.ReplaceAllString(strings.Join(strings.Fields(line), " "), "")
		switch m := unknownOption.FindStringSubmatch(line); {
		case line == "" || noise.MatchString(line):
		case m != nil:
			unknown = append(unknown, m[1]+": property is not defined in schema and the schema does not allow additional properties")
		case len(lines) > 0 && strings.HasPrefix(line, "proxy handler failed: "): // the other node has said why
		case line == "proxy loop detected - aborting":
			return "this request needs pvesh (use -v to see why), but pvesh would send the secret to another node as a command-line argument: " +
				"run the task on that node"
		default:
			lines = append(lines, strings.TrimPrefix(line, "500 "))
		}
	}
	if len(unknown) > 0 {
		lines = append([]string{badParameters}, unknown...)
	}
	if i := slices.Index(lines, badParameters); i >= 0 {
		lines = lines[i:]
		slices.SortStableFunc(lines[1:], func(a, b string) int { // they come in the order of a Perl hash
			nameA, _, _ := strings.Cut(a, ":")
			nameB, _, _ := strings.Cut(b, ":")
			return cmp.Compare(nameA, nameB)
		})
	}
	return strings.Join(lines, " ")
}

// taskAtEnd finds a task's ID behind its progress. Progress need not end its last line, and pvesh joins the output of
// another node to one JSON string.
var taskAtEnd = lazy.Compile(`"(UPID:[^"\\]+)(?:"|\\"")$`)

func withoutProgress(line []byte) []byte {
	if m := taskAtEnd.FindSubmatch(line); m != nil {
		return slices.Concat([]byte(`"`), m[1], []byte(`"`))
	}
	return line
}
