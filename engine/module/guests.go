package module

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/plan/asfound"
)

// GuestDown is a guest that was running before the run's work, and does not run now.
type GuestDown struct {
	ID      int    `json:"id"`
	Guest   string `json:"guest"` // "vm 100 (web01)"
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	// Why is Cause in words. Since is zero if the traces do not tell.
	Cause asfound.Cause `json:"cause"`
	Why   string        `json:"why"`
	Since time.Time     `json:"since,omitzero"`
	// Difference says that the guest should run, so that the run has not succeeded. Other guests are only mentioned.
	Difference bool `json:"difference"`
	// Problem is the name that accepts the difference. Excuse is the argument or problem that has accepted it.
	Problem string `json:"problem"`
	Excuse  string `json:"excuse,omitempty"`
	// Fix is a command for Node that makes the guest run; "" if there is nothing to do.
	Fix string `json:"fix,omitempty"`
}

// Closing says when the engine calls the closing step.
type Closing struct {
	// Reverting is set while the drain of that node is reverted. The step then only starts the guests of that drain.
	Reverting string
	// Hurried says that a rollback or a revert is waiting, so the step starts what it can at once.
	Hurried bool
	// Final says that the attempt ends. Failed says that it has failed, and ReadOnly that it may change nothing more.
	Final, Failed, ReadOnly bool
}

// CloseGuests is the closing step. It starts the guests of the target's cluster that should run, and returns those that do not.
type CloseGuests func(ctx context.Context, t Target, when Closing) ([]GuestDown, error)
