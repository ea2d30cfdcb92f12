package engine

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/inventory"
)

// This file lets a resume notice that a person has edited a file, such as /etc/app.conf, since the run stopped. At the stop,
// the run records a fingerprint: digests of the path, of the file's state, and of the task's arguments. The comparison needs
// only the path, so it works even if the content came from a command whose output is no longer available.

// fingerprintFile returns the fingerprint of the file that task n has written. c is that task, evaluated for one host and item.
// Arguments that may contain a secret get a keyed digest, against which guesses cannot be tested without the key. The file may
// contain the same secret, so the digest of its state is then keyed too.
func (e *Engine) fingerprintFile(ctx context.Context, b *book, n *node, c *call) progress.Fingerprint {
	f := progress.Fingerprint{Arguments: b.identities.Of(c.args, n.task.Sensitive), Path: e.checksumOfPath(c.args)}
	if state, ok := e.readFileState(ctx, b, n, c); ok {
		f.State = b.identities.Of(state, identity.IsKeyed(f.Arguments))
	}
	return f
}

// compareFingerprint finds out whether the file of the finished call pc has changed since the run stopped.
func (w *pastWork) compareFingerprint(ctx context.Context, pc pastCall) fileFinding {
	atStop := w.Checks[pc.work()].File
	wasKilled := !w.engine.cfg.Past.Ended // The fingerprint is then from an earlier stop.
	if atStop.State == "" || wasKilled {
		return fileUnknown
	}
	args, _ := pc.node.argumentsOf(pc.scope) // Arguments that are not known yet have their zero values.
	if args == nil || w.engine.checksumOfPath(args) != atStop.Path {
		return fileUnknown
	}
	state, ok := w.engine.readFileState(ctx, w.book, pc.node, &call{host: pc.host, args: args})
	switch match := w.book.identities.Compare(atStop.State, state); {
	case !ok || match == identity.Unknown:
		return fileUnknown
	case match == identity.Same:
		return fileUntouched
	}
	return fileChanged
}

func (e *Engine) checksumOfPath(args any) string {
	return resume.Checksum(e.cfg.RunID, strings.Join(footprintOf(args).WritePaths, "\n"))
}

// fileState holds a checksum of the outputs of a file's task, which describe the content, mode and owner. It is a struct
// so that package identity can digest it.
type fileState struct{ Checksum string }

func (e *Engine) readFileState(ctx context.Context, b *book, n *node, c *call) (_ fileState, ok bool) {
	if len(n.task.Module.Outputs().Fields()) == 0 {
		return fileState{}, false
	}
	t := &target{e: e, b: b, n: n, hosts: []inventory.Host{*n.actsOn(b, c.host)}, silent: true}
	outputs, err := t.readOutputs(ctx, c.args)
	if err != nil {
		return fileState{}, false
	}
	return fileState{e.checksumOf(n, outputs)}, true
}
