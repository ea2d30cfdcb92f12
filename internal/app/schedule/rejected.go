package schedule

import "strings"

// rejectedBy is the prefix of Outcome.Reason for a run that a person has rejected. It is a stored format and must not
// change: the board records a rejection nowhere else, and older controllers would drop a new field.
const rejectedBy = "rejected by "

func (o Outcome) rejected() bool { return strings.HasPrefix(o.Reason, rejectedBy) }

func (o Outcome) rejecter() string { return o.Reason[len(rejectedBy):] }
