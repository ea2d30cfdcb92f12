package frame_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestAHungReadHidesNoOtherStoredAnswer(t *testing.T) {
	for command, hangs := range map[string]bool{"true": false, "sleep 1000": true} {
		onMachine(t, func(t *testing.T, conn transport.Conn) {
			reads := []frame.Read{shellRead("a", "echo text"), shellRead("b", command), shellRead("c", "echo text")}
			r, err := conn.Run(t.Context(), transport.Command{Script: frame.Store(reads, "/tmp/stored", 20) + "\ncat /tmp/stored"})
			require.NoError(t, err)
			answers := frame.Stored(frame.Answer{Text: r.Stdout})
			require.Equal(t, hangs, answers.Get("b").Hung())
			require.NotEmpty(t, answers.Text("a"))
			require.NotEmpty(t, answers.Text("c"))
		})
	}
}
