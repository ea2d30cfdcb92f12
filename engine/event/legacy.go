package event

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/plan/legacy"
)

// withLegacyCodes adds the machine-readable reason codes to an event from an older pxrun, which recorded only
// messages.
func withLegacyCodes(body Body) Body {
	switch b := body.(type) {
	case StepPlanned:
		b.Code = cmp.Or(b.Code, legacy.TaskCode(b.Deferred, b.Skipped, b.Condition))
		return b
	case Waiting:
		b.Code = cmp.Or(b.Code, legacy.WaitCode(b.For))
		return b
	case Waited:
		b.Code = cmp.Or(b.Code, legacy.WaitCode(b.For))
		return b
	case UndoDone:
		b.Code = cmp.Or(b.Code, legacy.UndoCode(b.Summary))
		return b
	case RunDone:
		legacy.AddRefusalCodes(b.Summary.Refused)
		legacy.AddFindingCodes(b.Summary.Findings)
		for _, step := range b.Summary.Steps {
			for i, h := range step.Hosts {
				step.Hosts[i].Code = cmp.Or(h.Code, legacy.ErrorCode(h.Error))
			}
		}
		return b
	default:
		return body
	}
}
