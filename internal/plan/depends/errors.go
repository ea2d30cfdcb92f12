package depends

import "errors"

// A module wraps an error of its plan with these functions to tell the engine what the failure depends on. The text of
// the error stays the same.

// OnAllHosts marks the error of a task that cannot work while any host is unreachable. The engine then does not advise
// excluding those hosts with --limit.
func OnAllHosts(err error) error { return allHostsError{err} }

// NeedsAllHosts reports whether an error was marked with OnAllHosts.
func NeedsAllHosts(err error) bool { return errors.As(err, new(allHostsError)) }

type allHostsError struct{ error }

func (e allHostsError) Unwrap() error { return e.error }

// OnEarlierTask marks the error of a read that an earlier task of the plan may fix. The read is then postponed to the run.
func OnEarlierTask(err error) error { return earlierTaskError{err} }

// NeedsEarlierTask reports whether an error was marked with OnEarlierTask.
func NeedsEarlierTask(err error) bool { return errors.As(err, new(earlierTaskError)) }

type earlierTaskError struct{ error }

func (e earlierTaskError) Unwrap() error { return e.error }
