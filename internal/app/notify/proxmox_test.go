package notify_test

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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

// perlNode runs pxrun's command with the real Perl, and stand-ins for the modules of Proxmox VE.
type perlNode struct {
	t            *testing.T
	version, log string
	stdout       bytes.Buffer
}

func (n *perlNode) run(ctx context.Context, c transport.Command) (transport.Result, error) {
	standIns, err := filepath.Abs("testdata/node")
	require.NoError(n.t, err)
	temporary := n.t.TempDir()
	var stderr bytes.Buffer
	n.stdout.Reset()
	cmd := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(c.Stdin), &n.stdout, &stderr
	cmd.Env = []string{"PERL5LIB=" + standIns, "PATH=" + standIns, "TMPDIR=" + temporary, "VERSION=" + n.version, "LOG=" + n.log}
	require.NoError(n.t, cmd.Run(), &stderr)
	left, err := os.ReadDir(temporary)
	require.NoError(n.t, err)
	require.Empty(n.t, left)
	return transport.Result{Stdout: n.stdout.Bytes(), Stderr: stderr.Bytes()}, nil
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
	for version, templateArguments := range map[string]float64{"0.8.8": 2, "0.8.9": 1, "0.9.4": 1, "0.10.10": 1} {
		node := &perlNode{t: t, version: version, log: targetAccepts}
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
		"first without a log":  {version: "0.8.10"},
		"latest without a log": {version: "0.9.2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := &perlNode{t: t, version: tt.version, log: tt.log}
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
		node := &perlNode{t: t, version: "0.10.10"} // No matcher wants the message.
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
