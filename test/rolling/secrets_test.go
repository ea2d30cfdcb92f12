package rolling_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// leakHunt runs commands and collects everything that they write, by place.
type leakHunt struct {
	*controller
	environ []string
	writing sync.Mutex
	written map[string]string
}

func newLeakHunt(t *testing.T, site string, environ ...string) *leakHunt {
	t.Helper()
	w := newWorld(t, three(func(s *shape) { s.more = site }, noHA), 1)
	w.watch.end()
	return &leakHunt{controller: w.controller(), environ: environ, written: map[string]string{}}
}

func (h *leakHunt) add(place, text string) {
	h.writing.Lock()
	defer h.writing.Unlock()
	h.written[place] += text + "\n"
}

func (h *leakHunt) do(want int, args ...string) string {
	h.w.t.Helper()
	var out, errs bytes.Buffer
	code := judged.Main(h.w.t, append([]string{args[0], "--state-dir", h.state, "-i", h.w.path("site.hcl")}, args[1:]...), cli.Streams{
		Modules: builtIn, Out: &out, Err: &errs, Now: h.now, Dial: h.Dial, Environ: h.environ,
		Signals: func(chan<- os.Signal) func() { return func() {} },
		Send: func(_ context.Context, _ secret.String, subject, body string) error {
			h.add("notifications", subject+"\n"+body)
			return nil
		},
	}, h.w.lab)
	h.Processes.Wait()
	both := out.String() + errs.String()
	require.Equal(h.w.t, want, code, "%s: %s", args, both)
	h.add(args[0], both)
	return both
}

// requireHidden looks for pieces of the values, plain and encoded, in all output and in what is stored here and on the nodes.
func (h *leakHunt) requireHidden(values ...string) {
	t, state := h.w.t, os.DirFS(h.state)
	require.NoError(t, fs.WalkDir(state, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(state, name)
		h.add(d.Name(), string(text))
		return err
	}))
	for _, node := range []string{"pve1", "pve2", "pve3"} {
		text, _ := h.w.on(node, "cat /var/lib/pxrun/runs/*/*")
		h.add("nodes", text)
	}
	require.Contains(t, h.written["nodes"], "change_started")
	const piece = 12
	for _, v := range values {
		for _, form := range []string{v, base64.StdEncoding.EncodeToString([]byte(v)), hex.EncodeToString([]byte(v)), url.QueryEscape(v)} {
			for place, text := range h.written {
				for i := 0; i+piece <= len(form); i += piece / 2 {
					at := strings.Index(text, form[i:i+piece])
					require.Negative(t, at, "%s shows a part of %q: %s", place, v, text[max(0, at-80):min(len(text), at+80)])
				}
			}
		}
	}
}

// derivations each make a text of the text X.
var derivations = []string{
	`upper(X)`, `lower(X)`, `strrev(X)`, `sha256(X)`, `base64encode(X)`, `urlencode(X)`, `jsonencode(X)`, `trimspace(yamlencode(X))`,
	`substr(X, 2, -1)`, `replace(X, "/[a-m]/", "z")`, `format("%q", X)`, `"<${X}>"`, `join("", reverse(split("", X)))`, `regex(".(.*).", X)[0]`,
	`[for p in split("\n", X) : strrev(p)][0]`, `join("", [for c in split("", X) : upper(c)])`, `lookup({ k = X }, "k")`, `try(strrev(X), "")`,
	`yamldecode(jsonencode({ k = X })).k`, `templatefile("hash.tpl", { v = X })`,
}

// PXRUN_TEST_SEED chooses other secrets and functions.
func TestScenarioNothingMadeOfASecretIsWritten(t *testing.T) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("PXRUN_TEST_SEED"), "1"), 10, 64)
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(seed, 0))
	values := make([]string, 5)
	for i := range values {
		const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789&<+/!"
		for range 24 {
			values[i] += string(letters[random.IntN(len(letters))])
		}
	}
	sources := []string{"secret.one", "local.all.db", "var.token", "arg.token", "task.read.stdout"}
	var lines []string
	for i := range 3 * len(derivations) {
		expr := sources[random.IntN(len(sources))]
		for range random.IntN(3) {
			expr = strings.Replace(derivations[random.IntN(len(derivations))], "X", expr, 1)
		}
		lines = append(lines, "${"+strings.Replace(derivations[i%len(derivations)], "X", expr, 1)+"}")
	}
	synctest.Test(t, func(t *testing.T) {
		h := newLeakHunt(t, fmt.Sprintf(leakySite, strings.Join(lines, `\n`)), "ONE="+values[0], "PXRUN_ARG_token="+values[3], "PAGER=to://pager",
			`ALL={"db":"`+values[1]+`","port":22,"tls":"true","user":"root"}`)
		h.w.write("hash.tpl", `${sha256("a salt that is a good deal longer than the secret: ${v}")}`)
		h.w.write("conf.tpl", "${upper(v)}\n")
		h.w.must("pve1", "echo '"+values[4]+"' >/root/token")
		require.NoError(t, os.MkdirAll(h.state, 0o700))
		token := "--var=token=" + values[2]
		h.do(done, "plan", "leak", token, "-vv", "--out", h.state+"/saved.plan")
		out := h.do(partly, "apply", "leak", token, "--auto-approve", "-vv", "--log", h.state+"/debug.log")
		h.do(nothingDone, "resume", token, "--auto-approve", "-vv", "--json") // only the failed command runs again
		h.do(done, "runs", "show", token)
		h.do(done, "report", "--html", token)
		h.do(done, "report", "--markdown", token)

		made := strings.Split(strings.TrimSpace(h.w.must("pve1", "cat /root/made /root/conf")), "\n")[1:]
		require.Greater(t, len(made), len(lines))
		h.requireHidden(append(values, made...)...)
		for _, place := range []string{"apply", "resume", "runs", "report", "notifications", "nodes", "journal.jsonl", "saved.plan"} {
			assert.Contains(t, h.written[place], secret.Masked, "no secret came near %s", place)
		}
		assert.Contains(t, out, "| ordinary line: root 22 true")
	})
}

const leakySite = `
secret "one" { env = "ONE" }
secret "all" { env = "ALL" }
secret "pager" { env = "PAGER" }
variable "token" { sensitive = true }
locals { all = jsondecode(secret.all) }
notify "pager" { url = secret.pager }
runbook "leak" {
  hosts = ["pve1"]
  argument "token" { sensitive = true }
  task "command" "read" {
    run       = "cat /root/token"
    read_only = true
    sensitive = true
  }
  task "file" "made" {
    path    = "/root/made"
    content = "ordinary line: ${local.all.user} ${local.all.port} ${local.all.tls}\n%s\n"
  }
  task "template" "conf" {
    path   = "/root/conf"
    source = "conf.tpl"
    vars   = { v = sha256("conf${secret.one}") }
  }
  task "command" "print" { run = "cat /root/made /root/conf; base64 /root/made" }
  task "command" "fail" { run = "cat /root/made /root/conf | tr '\\n' ' ' >&2; exit 3" }
}`

func TestScenarioAPasswordAfterTheDashesIsNotRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const password = "open sesame, I say"
		h := newLeakHunt(t, "")
		h.w.write("set.lua", `print(args.password)
hosts()[1]:run("true")
hosts()[1]:run("cat >/root/app/login", {stdin = args.user .. args.rotate_token .. args.password})`)
		h.do(partly, "run", h.w.path("set.lua"), "--auto-approve", "--", "user=me", "rotate_token=yes", "password="+password)
		h.w.must("pve1", "mkdir /root/app")
		require.Contains(t, h.do(nothingToGo, "resume", "--auto-approve"), "--arg password=")
		h.environ = []string{"PXRUN_ARG_password=" + password}
		h.do(done, "resume", "--auto-approve")
		require.Equal(t, "meyes"+password, h.w.must("pve1", "cat /root/app/login"))
		h.requireHidden(password)
	})
}

func TestScenarioASensitiveFailureAndAReadableSecretAreExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newLeakHunt(t, `
runbook "r" {
  hosts = ["pve1"]
  task "file" "open" {
    path    = "/etc/open"
    content = sensitive("hunter2!")
  }
  task "command" "fail" {
    run       = "cat /root/token >&2; exit 3"
    sensitive = true
  }
}`)
		h.w.must("pve1", "echo only-the-host-knows >/root/token; touch /etc/open; chmod 644 /etc/open")
		require.Contains(t, h.do(refused, "plan", "r"), "public_secret:pve1:/etc/open")
		h.w.must("pve1", "chmod 600 /etc/open")
		require.Contains(t, h.do(partly, "apply", "r", "--auto-approve", "-vv"), "exit 3; the output is hidden")
		h.requireHidden("only-the-host-knows")
	})
}
