package notify_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// The lines of proxmox-notify.
const (
	targetAccepts = "INFO: notified via target `mail-to-root`\n"
	targetFails   = "ERROR: could not notify via target `hook`: could not notify via endpoint(s): hook: status code 500\n"
)

const (
	shippedTemplates  = "/usr/share/pve-manager/templates/default"
	overrideTemplates = "/etc/pve/notification-templates/default"
)

// perlNode runs pxrun's command with the real shell and Perl, and stand-ins for the modules of Proxmox VE.
type perlNode struct {
	version, log string
	root         string   // holds the node's files
	wrapper      []string // starts the command
	stdout       bytes.Buffer
}

func newNode(t *testing.T, version, log string) *perlNode {
	return &perlNode{version: version, log: log, root: t.TempDir()}
}

func (n *perlNode) run(ctx context.Context, c transport.Command, check func(transport.Result) error) error {
	standIns, err := filepath.Abs("testdata/node")
	if err != nil {
		return err
	}
	script := strings.NewReplacer(shippedTemplates, n.root+shippedTemplates, overrideTemplates, n.root+overrideTemplates).Replace(c.Script)
	argv := slices.Concat(n.wrapper, []string{"sh", "-c", script, "sh"}, c.Argv)
	var stderr bytes.Buffer
	n.stdout.Reset()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(c.Stdin), &n.stdout, &stderr
	cmd.Env = []string{"PERL5LIB=" + standIns, "PATH=" + standIns + ":" + os.Getenv("PATH"), "ROOT=" + n.root, "VERSION=" + n.version, "LOG=" + n.log}
	if cmd.Run() != nil {
		return errors.New(stderr.String())
	}
	return check(transport.Result{Stdout: n.stdout.Bytes(), Stderr: stderr.Bytes()})
}

func (n *perlNode) send(ctx context.Context) error {
	return notify.WithRelay(nil, n.run)(ctx, secret.New("proxmox://"), "a", "b")
}

func (n *perlNode) write(t *testing.T, path, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(n.root+path), 0o755))
	require.NoError(t, os.WriteFile(n.root+path, []byte(text), 0o644))
}

// files returns the content of the node's files, by path.
func (n *perlNode) files(t *testing.T) map[string]string {
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(n.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, n.root)] = string(text)
		return err
	}))
	return files
}

func templatesIn(folder string) map[string]string {
	return map[string]string{folder + "/pxrun-subject.txt.hbs": "{{subject}}", folder + "/pxrun-body.txt.hbs": "{{body}}"}
}

func needPerl(t *testing.T) {
	t.Helper()
	if exec.CommandContext(t.Context(), "perl", "-MJSON::PP", "-e", "1").Run() != nil {
		t.Skip("needs Perl with its standard modules")
	}
}

func TestProxmoxGetsTheTextUnchanged(t *testing.T) {
	needPerl(t)
	body := "Größe 日本 🙂\n'\"$(id) `id` @x {{hostname}} <b>\\n\n" + strings.Repeat("long ", 40_000)
	for version, templateArguments := range map[string]float64{"0.8.8": 2, "0.8.9": 1, "0.9.4": 1, "0.10.10": 1, "0.16.8": 1} {
		node := newNode(t, version, targetAccepts)
		send := notify.WithRelay(nil, node.run)
		require.NoError(t, send(t.Context(), secret.New("proxmox://"), "é\r\nBcc: x", body))
		var got map[string]any
		require.NoError(t, json.Unmarshal(node.stdout.Bytes(), &got))
		want := map[string]any{"subject": "é Bcc: x", "body": body, "severity": "error", "type": "pxrun", "hostname": "pve1", "arguments": templateArguments}
		require.Equal(t, want, got, version)
	}
}

func TestAMessageThatNoProxmoxTargetHasAcceptedStaysInTheOutbox(t *testing.T) {
	needPerl(t)
	for name, tt := range map[string]struct {
		version, log    string
		waits, reported bool
	}{
		"accepted":             {version: "0.10.10", log: "perl: warning: Setting locale failed.\n" + targetAccepts},
		"one of two fails":     {version: "0.10.10", log: targetFails + targetAccepts, reported: true},
		"the only one fails":   {version: "0.9.4", log: targetFails, waits: true, reported: true},
		"the call dies":        {version: "0.9.1", log: "die", waits: true, reported: true},
		"no matcher":           {version: "0.9.3", waits: true, reported: true},
		"a disabled target":    {version: "0.10.1", log: "INFO: skipping disabled target 'hook'\n", waits: true, reported: true},
		"the sender times out": {version: "0.9.1", log: "timeout", waits: true, reported: true},
		"first without a log":  {version: "0.8.10"},
		"latest without a log": {version: "0.9.2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := newNode(t, tt.version, tt.log)
			reported := false
			box := &notify.Outbox{
				Targets: []notify.Target{{Name: "pve", URL: secret.New("proxmox://")}},
				Send:    notify.WithRelay(nil, node.run), Now: time.Now, Trouble: func(string) { reported = true },
			}
			box.Post(box.Items(notify.Message{ID: "a", Subject: "subject", Body: "body"}, box.Targets)...)
			box.Flush(t.Context())
			require.Equal(t, tt.waits, len(box.Waiting(outbox.Box{})) > 0)
			require.Equal(t, tt.reported, reported)
		})
	}
}

func TestProxmoxGetsNoSuccessAsAnError(t *testing.T) {
	needPerl(t)
	for moment, severity := range map[string]string{"done": "info", "digest": "info", "failed": "error", "attention": "error"} {
		node := newNode(t, "0.10.10", "") // No matcher wants the message.
		box := &notify.Outbox{
			Targets: []notify.Target{{Name: "pve", URL: secret.New("proxmox://")}},
			Send:    notify.WithRelay(nil, node.run), Now: time.Now, Trouble: func(string) {},
		}
		box.Post(box.Items(notify.Message{ID: "a", Event: moment, Subject: "subject"}, box.Targets)...)
		box.Flush(t.Context())
		require.Contains(t, node.stdout.String(), `"severity":"`+severity+`"`, moment)
		require.Equal(t, severity == "error", len(box.Waiting(outbox.Box{})) > 0, moment)
	}
}

// The files are shared with all versions of pxrun, which never replace them.
func TestStoredTemplates(t *testing.T) {
	needPerl(t)
	node := newNode(t, "0.16.8", targetAccepts)
	node.write(t, shippedTemplates+"/pxrun-body.txt.hbs", "") // as after a power failure
	for range 2 {
		require.NoError(t, node.send(t.Context()))
		require.Equal(t, templatesIn(shippedTemplates), node.files(t))
	}
}

func TestConcurrentSendersEachFindAWholeTemplate(t *testing.T) {
	needPerl(t)
	root := t.TempDir()
	nodes, failures := make([]perlNode, 6), make([]error, 6)
	var senders sync.WaitGroup
	for i := range nodes {
		nodes[i] = perlNode{version: "0.16.8", log: targetAccepts, root: root}
		senders.Go(func() { failures[i] = nodes[i].send(t.Context()) })
	}
	senders.Wait()
	require.NoError(t, errors.Join(failures...))
	for i := range nodes {
		require.Contains(t, nodes[i].stdout.String(), `"subject":"a"`)
		require.Contains(t, nodes[i].stdout.String(), `"body":"b"`)
	}
	require.Equal(t, templatesIn(shippedTemplates), nodes[0].files(t))
}

func TestProxmoxSendsFromAFullOrReadOnlyDisk(t *testing.T) {
	needPerl(t)
	if exec.CommandContext(t.Context(), "unshare", "-rm", "mount", "-n", "-t", "tmpfs", "test", t.TempDir()).Run() != nil {
		t.Skip("needs mount namespaces")
	}
	for name, spoil := range map[string]string{
		"full":      `! cat /dev/zero >"$ROOT/filler" 2>/dev/null`,
		"read-only": `mount -n -o remount,ro "$ROOT"`,
	} {
		node := newNode(t, "0.16.8", targetAccepts)
		node.wrapper = []string{"unshare", "-rm", "sh", "-c", `mount -n -t tmpfs -o size=4k test "$ROOT" && mkdir -p "$ROOT$0" && ` + spoil +
			` && "$@" && [ -z "$(ls -A "$ROOT$0")" ]`, shippedTemplates}
		require.NoError(t, node.send(t.Context()), name)
		require.Contains(t, node.stdout.String(), `"subject":"a"`, name)
	}
}

func TestTheClustersFolderIsTheLastPlaceForTemplates(t *testing.T) {
	needPerl(t)
	node := newNode(t, "0.16.8", "no pmxcfs")
	node.write(t, "/usr", "not a folder")
	require.ErrorContains(t, node.send(t.Context()), "Connection refused")
	require.NoDirExists(t, node.root+"/etc", "the bare mount point must stay empty")

	node.log = targetAccepts
	node.write(t, overrideTemplates+"/pxrun-subject.txt.hbs", "[own] {{subject}}")
	require.NoError(t, node.send(t.Context()))
	require.Contains(t, node.stdout.String(), `"subject":"[own] a"`)
	require.Contains(t, node.stdout.String(), `"body":"b"`)
}

func TestAFailureOfProxmoxNamesItsCause(t *testing.T) {
	needPerl(t)
	matched := "INFO: notification matched the following matchers: " + strings.Repeat("matcher, ", 30) + "\n"
	for log, cause := range map[string]string{
		matched + targetFails:                               "status code 500",
		matched + "INFO: skipping disabled target 'hook'\n": "disabled target 'hook'",
		"ERROR: matcher 'night' failed: bad expression\n":   "bad expression",
		"die":       "the binding has failed",
		"timeout":   "timed out",
		"no pmxcfs": "Connection refused",
	} {
		require.ErrorContains(t, newNode(t, "0.16.8", log).send(t.Context()), cause)
	}
}
