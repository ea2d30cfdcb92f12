package module

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/permit"
)

// Refusal is a gate's no: going on would not be safe, or cannot be proved to be. It has an exit code of its own. A
// state that could not be read is a refusal too: unknown counts as closed.
type Refusal struct {
	Host string `json:"host,omitempty"`
	Gate string `json:"gate"`           // what is being guarded: "join pve3"
	Saw  string `json:"saw,omitempty"`  // what was observed
	Want string `json:"want,omitempty"` // what must hold
	Look string `json:"look,omitempty"` // the command to look for oneself
	// Problem is the name of the problem in the catalogue of checks, if it has one: "zfs:pve2:tank".
	Problem string `json:"problem,omitempty"`
	// Fix is a remedy: what removes the cause.
	Fix string `json:"fix,omitempty"`
	// Override is a permission: the argument that lets the run continue although the cause remains.
	Override string `json:"override,omitempty"`
	// Decision, if set, says that this is a question for the admin. It is the name under which the argument decided takes the answer.
	Decision string `json:"decision,omitempty"`
	// Guest, if set, is the guest that Saw begins with: "ct 200 (dns)". A plan shows alike refusals of several guests as one.
	Guest string `json:"guest,omitempty"`
	// Choices are Fix and Override for a page; the engine sets them.
	Choices []Choice `json:"choices,omitempty"`
	// Permission is Override with the settings that it names: see Offer.
	Permission permit.Permission `json:"-"`
	// Advice is the same for Fix: see WithFix.
	Advice permit.Permission `json:"-"`
	// Code identifies the kind of refusal for programs, whatever the wording. It may be empty.
	Code string `json:"reason_code,omitempty"`
}

// Choice is Fix or Override without flags or, with Arguments, one of the settings that the Choice before it names.
type Choice struct {
	Text     string `json:"text"`
	Override bool   `json:"override,omitempty"`
	// Arguments is NAME=VALUE for the runbook, and Text then that name. Kind is the policy for guests that it sets, or
	// else the attribute of the module.
	Arguments string `json:"arguments,omitempty"`
	Kind      string `json:"kind,omitempty"`
	// Preferred says that the choice is part of the remedy of its plan or run.
	Preferred bool `json:"preferred,omitempty"`
}

// MarshalJSON repeats Fix in an empty "override", where existing programs look for the way to continue.
func (r *Refusal) MarshalJSON() ([]byte, error) {
	type plain Refusal
	p := plain(*r)
	p.Override = cmp.Or(p.Override, p.Fix)
	return json.Marshal(p)
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (r *Refusal) UnmarshalJSON(data []byte) error {
	type plain Refusal
	if err := json.Unmarshal(data, (*plain)(r)); err != nil {
		return err
	}
	if r.Override == r.Fix {
		r.Override = ""
	}
	return nil
}

func (r *Refusal) Error() string {
	var b strings.Builder
	if r.Host != "" {
		b.WriteString(r.Host + ": ")
	}
	b.WriteString("refused: " + r.Gate)
	parts := [][2]string{
		{"saw", r.Saw}, {"wanted", r.Want}, {"check", r.Look}, {"fix", r.Fix}, {"override", r.Override}, {"problem", r.Problem},
	}
	for _, part := range parts {
		if part[1] != "" {
			b.WriteString("\n  " + part[0] + ": " + strings.ReplaceAll(strings.TrimRight(part[1], "\n"), "\n", "\n    "))
		}
	}
	return b.String()
}

// Refusals are several gates that said no in one plan; all of them are reported.
type Refusals []*Refusal

func (rs Refusals) Error() string {
	texts := make([]string, len(rs))
	for i, r := range rs {
		texts[i] = r.Error()
	}
	return strings.Join(texts, "\n")
}

// Unwrap lets errors.As find each one.
func (rs Refusals) Unwrap() []error {
	errs := make([]error, len(rs))
	for i, r := range rs {
		errs[i] = r
	}
	return errs
}

// Listed is a refusal that is in a list already. Its fields can still be set, but it is no error that a caller must handle.
type Listed Refusal

// Add appends a refusal.
func (rs *Refusals) Add(r *Refusal) *Listed {
	*rs = append(*rs, r)
	return (*Listed)(r)
}
