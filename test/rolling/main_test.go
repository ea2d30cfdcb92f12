package rolling_test

import (
	"os"
	"runtime/debug"
	"strconv"
	"syscall"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
)

func TestMain(m *testing.M) {
	debug.SetTraceback("all") // an upgrade that hangs ends in a panic of its watch
	giveWay()
	labkit.HidePrograms()
	os.Exit(m.Run())
}

// giveWay leaves the processors to the tests of other packages, which wait for real time: time in a bubble stands still while these wait.
func giveWay() {
	threads, _ := os.ReadDir("/proc/self/task") // there are none elsewhere
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = syscall.Setpriority(syscall.PRIO_PROCESS, id, 10) // the tests only take longer without it
		}
	}
}
