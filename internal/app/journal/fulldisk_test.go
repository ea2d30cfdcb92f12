package journal

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestHostLogsGiveUpSpaceOnAFullDisk(t *testing.T) {
	logs := newHostLogs(t.TempDir())
	log := func(host string, bytes int) {
		logs.write(event.Event{Host: host, Body: event.HostDone{Error: strings.Repeat("x", bytes)}})
	}
	size := func(host string) int64 {
		info, err := os.Stat(filepath.Join(logs.dir, host+".log"))
		require.NoError(t, err)
		return info.Size()
	}
	log("small", 10)
	log("large", shrinkBy+100)
	small, large := size("small"), size("large")

	require.ErrorIs(t, logs.withSpace(func() error { return syscall.EIO }), syscall.EIO)
	require.NoError(t, logs.withSpace(func() error {
		if size("large") == large {
			return syscall.ENOSPC
		}
		return nil
	}))
	log("small", 10)
	require.Equal(t, []int64{small, large - shrinkBy}, []int64{size("small"), size("large")})

	require.ErrorIs(t, logs.withSpace(func() error { return syscall.ENOSPC }), syscall.ENOSPC)
	require.ErrorContains(t, logs.close(), "the host logs are incomplete: no space left on device")
}
