// Package records keeps the record of a run on nodes of its cluster, so that any controller can find, resume or revert it. A Mirror writes
// the record while the run goes on; Nodes reads records into the local journal.Store, from which all commands work.
//
// Each process of a run appends to a file of its own, so a controller that was replaced cannot overwrite its successor:
//
//	/var/lib/pxrun/runs/<id>/<version>.log         the invocation and the whole journal; its time is the heartbeat
//	/var/lib/pxrun/runs/<id>/<version>.settled     the run has ended, and has no bearing on temporary changes or other runs
//	/var/lib/pxrun/runs/<id>/<version>.<n>.answer  the answer to its nth question
package records
