package engine

import (
	"encoding/json"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A read-only task (a read) prints a version number, and the run fails later. A resume must know whether somebody has changed
// that version meanwhile. So a stopping run repeats its reads, and this file stores each output (answer) in up to three forms:
//
//	form             stored               purpose                             if the answer may be secret
//	the outputs      on this controller   to know the old value               omitted
//	a keyed digest   on this controller   to compare it on this controller    stored
//	a checksum       in the journal       to compare it on any controller     omitted

// storedAnswer is the answer of a read when the run stopped. An answer that may be secret has no Outputs.
type storedAnswer struct {
	// CheckNumber is 1 for the first time that a stopping run has checked the read, and so on. If the journal counts more checks,
	// another controller has resumed the run meanwhile, and this answer is out of date.
	CheckNumber int             `json:"stop"`
	Digest      string          `json:"digest"`
	Outputs     json.RawMessage `json:"outputs,omitempty"`
}

func (a storedAnswer) outputs() cty.Value { return decodeOutputs(a.Outputs) }

// storeAnswerAtStop stores the answer of task n for one host and item. It returns a checksum for the journal, which other
// controllers can read too, or "" if the answer may be secret.
func (r *run) storeAnswerAtStop(n *node, c *call, work progress.Work, outputs cty.Value) (checksum string) {
	outputs = r.e.withoutSecretStderr(n, outputs)
	answer := storedAnswer{Digest: r.b.answerDigest(n, outputs), CheckNumber: r.b.past.checkCount(work) + 1}
	if !r.e.mayBeSecret(r.b, n, c.args, outputs) {
		checksum = r.e.checksumOf(n, outputs)
		answer.Outputs = encodeOutputs(outputs)
	}
	data, _ := json.Marshal(answer)                                        //nolint:errchkjson // the outputs are valid JSON
	_ = r.e.cfg.Outputs.SaveOutputs(n.stopRecordKey("answer", work), data) // a resume can do without it
	return checksum
}

// answerDigest returns a keyed digest, with which answers can be compared without revealing them.
func (b *book) answerDigest(n *node, outputs cty.Value) string {
	return b.identities.Keyed(answerText(n, outputs))
}

// answerText returns an answer as JSON, for comparison. It omits a stderr that no task uses, because progress meters vary. It
// also omits an empty one, to match the digests of older versions, which had no stderr.
func answerText(n *node, outputs cty.Value) string {
	plain, _ := outputs.UnmarkDeep()
	if others, stderr := splitStderr(plain); stderr == "" || !n.task.UsesStderr {
		plain = others
	}
	data, _ := ctyjson.Marshal(plain, plain.Type()) // it fails only for unknown values
	return string(data)
}

// stopRecordKey returns a key for the controller's store of outputs: the kind of record, such as "answer", followed by the
// task, the host and the item.
func (n *node) stopRecordKey(kind string, work progress.Work) string {
	return kind + n.outputsKey(taskHostItem{work.Step, work.Host, work.Item})
}
