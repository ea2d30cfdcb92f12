package schedule

import "strings"

// rejectedBy begins the reason of a firing that a person has said no to. It is a stored format, and must stay: boards
// have no other mark of a rejection, and older controllers would drop a further field.
const rejectedBy = "rejected by "

func (o Outcome) rejected() bool { return strings.HasPrefix(o.Reason, rejectedBy) }

func (o Outcome) rejecter() string { return o.Reason[len(rejectedBy):] }
