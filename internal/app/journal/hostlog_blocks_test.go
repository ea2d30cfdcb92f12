package journal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestBlocksOfOutputAreLoggedLineByLine(t *testing.T) {
	logs := newHostLogs(t.TempDir())
	logs.write(event.Event{Host: "h", Body: event.Output{Stream: "stderr", Line: "a\nb"}})
	require.NoError(t, logs.close())
	text, err := os.ReadFile(filepath.Join(logs.dir, "h.log"))
	require.NoError(t, err)
	require.Equal(t, "00:00:00.000 ! a\n00:00:00.000 ! b\n", string(text))
}
