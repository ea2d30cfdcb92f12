package labkit

import (
	"os"
	"testing"
	"time"
)

// SkipIfQuick is for a test that is about to start a lab. `make quick` starts none.
func SkipIfQuick(t testing.TB) {
	t.Helper()
	if os.Getenv("PXRUN_TEST_QUICK") != "" {
		t.Skip("it needs a lab")
	}
}

// Patience is the simulated time that a test, or one command of a long story, may take.
const Patience = 4 * time.Hour

// Limit fails a test unless stop is called within Patience. Simulated time is cheap, so a test could otherwise pass by
// waiting for the time-out of something that it never did.
func Limit(t testing.TB) (stop func()) {
	timer := time.AfterFunc(Patience, func() { t.Errorf("it has not ended after %s of simulated time", Patience) })
	return func() { timer.Stop() }
}

// PollPause is the pace of simulated runs. Most of their commands are polls, which pxrun begins ten times as fast.
const PollPause = time.Second

// HidePrograms is for the TestMain of a simulation. Without PATH, pxrun finds no program of this machine, such as ssh.
// The results then depend only on what Go's cache can see.
func HidePrograms() { _ = os.Unsetenv("PATH") }
