// Package night tests schedules through the command line: several controllers share one lab, in simulated time.
package night
