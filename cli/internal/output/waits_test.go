package output

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// writtenDuring lets simulated time pass, and takes what the notices have written.
func writtenDuring(w *Waits, out *bytes.Buffer, d time.Duration) (text string) {
	<-time.After(d)
	synctest.Wait()
	w.update(func() { text = string(out.Next(out.Len())) })
	return text
}

func TestATerminalNamesTheHostsThatHaveNotAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		w := NewWaits(&out, func() int { return 80 })
		defer w.Close()
		local := writtenDuring(w, &out, firstWaitNotice)
		require.NotEmpty(t, local)
		require.NotContains(t, local, eraseLine, "another program may have a prompt there")

		answer := w.Await("pve1")
		defer w.Await("pve2")()
		require.Contains(t, writtenDuring(w, &out, time.Second), "pve1, pve2")
		answer()
		require.NotContains(t, writtenDuring(w, &out, time.Second), "pve1")

		resume := w.Pause()
		require.Equal(t, eraseLine, writtenDuring(w, &out, time.Minute))
		resume()
		require.Contains(t, writtenDuring(w, &out, liveLineAfter), "pve2")
		fmt.Fprint(w.Stream(&out), "half a line")
		require.Equal(t, eraseLine+"half a line", writtenDuring(w, &out, time.Minute))
		require.Same(t, &out, Bare(w.Stream(&Held{To: &out})))
	})
}

func TestALogGetsFewNoticesAndOnlyForASlowHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		w := NewWaits(&out, nil)
		require.Empty(t, writtenDuring(w, &out, time.Minute))
		defer w.Await("pve2")()
		log := writtenDuring(w, &out, 5*time.Minute)
		require.Equal(t, 3, strings.Count(log, "pve2"), log)
		require.NotContains(t, log, eraseLine)
		w.Close()
		require.Empty(t, writtenDuring(w, &out, time.Hour))
	})
}
