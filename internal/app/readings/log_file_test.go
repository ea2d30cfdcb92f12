package readings_test

import (
	"log/slog"
	"os"
	"testing"

	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestTheLogMasksACredentialThatIsFoundLater(t *testing.T) {
	path := t.TempDir() + "/log"
	require.NoError(t, os.WriteFile(path, []byte("an earlier command\n"), 0o600))
	file, err := readings.OpenLogFile(path)
	require.NoError(t, err)
	var secrets secret.Redactor
	log := readings.Log(slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug})), &secrets, &file.Found)
	answer := func(read frame.Read, text string) {
		log(transport.Traced{
			Command: frame.Command(0, read),
			Result:  frame.Join(map[string]frame.Answer{read.Name: {Text: []byte(text)}}),
		})
	}
	answer(frame.File("ha_rules", "/a"), "rule myc0ffee42\nc0ffee42 on pve1")
	answer(frame.File("storages", "/etc/pve/storage.cfg"), "plugin: a\n\tpassword c0ffee42\n")
	require.NoError(t, file.Close())
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotContains(t, string(text), "c0ffee42")
	require.Regexp(t, "^an earlier command\n.* on pve1", string(text))
	require.Equal(t, "c0ffee42", secrets.RedactCommand("c0ffee42"), "the log must not change stored commands")
}
