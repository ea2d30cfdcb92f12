package frame_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestAPartialReadingRepeatsOnlyAwaitedAndFailedReads(t *testing.T) {
	onMachine(t, func(t *testing.T, conn transport.Conn) {
		var poll frame.Poll
		counted := func(name, end string) frame.Read {
			return shellRead(name, "printf x >>/tmp/"+name+"; cat /tmp/"+name+"; "+end)
		}
		skipped := counted("skipped", "true")
		skipped.EmptyIf = "[ -d /tmp ]"
		ask := func(host string) (counts [4]int) {
			reads := []frame.Read{counted("awaited", "true"), counted("other", "true"), counted("failed", "exit 3"), skipped}
			answers := askAll(t.Context(), t, poll.Wrap(host, conn), reads...)
			for i, r := range reads {
				counts[i] = len(answers[r.Name].Text)
			}
			return counts
		}
		poll.BeginFull()
		require.Equal(t, [4]int{1, 1, 1, 0}, ask("a"))
		poll.BeginPartial(func(_, read string) bool { return read == "awaited" || read == "skipped" })
		require.Equal(t, [4]int{2, 1, 2, 0}, ask("a"))
		require.Equal(t, [4]int{3, 2, 3, 0}, ask("b"), "a host without answers is asked everything")
		poll.BeginFull()
		require.Equal(t, [4]int{4, 3, 4, 0}, ask("a"))
	})
}
