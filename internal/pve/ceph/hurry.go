package ceph

import (
	"context"
	"sync/atomic"
)

// The time limits of a round in a hurry. A manager that has just taken over needs five seconds to learn the placement groups.
const hurriedSeconds, afterSilenceSeconds = 8, 3

// hurryKey holds whether a round has gone unanswered.
type hurryKey struct{}

// Hurry returns a context for a report that somebody waits for, and on which no change depends. In it, Ceph's silence costs
// one wait: later rounds get only the time that a working Ceph needs.
func Hurry(ctx context.Context) context.Context {
	return context.WithValue(ctx, hurryKey{}, new(atomic.Bool))
}

// NoteSilence records that a round has gone unanswered. It has an effect only in a hurry.
func NoteSilence(ctx context.Context) {
	if silent, hurried := ctx.Value(hurryKey{}).(*atomic.Bool); hurried {
		silent.Store(true)
	}
}

// Limit returns the seconds that the next round may take.
func Limit(ctx context.Context, usual int) int {
	silent, hurried := ctx.Value(hurryKey{}).(*atomic.Bool)
	switch {
	case !hurried:
		return usual
	case silent.Load():
		return afterSilenceSeconds
	}
	return hurriedSeconds
}
