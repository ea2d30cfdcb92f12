package event

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// kinds are all bodies, in the order in which docs/reference/events.md tells them.
var kinds = []Body{
	RunStarted{}, HostConnected{}, StepStarted{}, StepPlanned{}, ChangeStarted{}, ChangeDone{}, HostDone{}, StepDone{},
	Progress{},
	Output{}, Dropped{}, CommandRan{}, Waiting{}, Waited{}, Note{}, Warning{}, UndoRegistered{}, UndoDone{},
	undo.Obsolete{},
	undo.Started{},
	progress.Checked{},
	progress.Chosen{},
	BlockPlanned{}, NodeStarted{}, NodeDone{}, Paused{}, Continued{}, Rejected{}, Inherited{},
	StageStarted{}, StageDone{}, replay.Batch{},
	module.Moved{}, module.Downtime{}, module.Votes{}, module.Reading{}, module.Version{}, module.Phase{}, module.KeptFile{}, module.Census{}, module.RebootCheck{}, module.NodeDown{},
	module.PackageSet{}, module.TestedPackages{}, module.VersionCheck{}, rollbacks.Installing{}, rollbacks.Report{},
	rollbacks.Restoring{}, module.InPlace{}, module.Stays{}, module.Alert{}, module.PatchedGuest{},
	Interrupted{}, HandedOver{}, RunDone{},
}

// head is what every event has. The field "type" tells which body follows.
type head struct {
	Seq  uint64    `json:"seq"`
	Time time.Time `json:"time"`
	Run  string    `json:"run,omitempty"`
	Type string    `json:"type"`
	Step string    `json:"step,omitempty"`
	Host string    `json:"host,omitempty"`
}

// MarshalJSON writes one flat object: the fields of the event, "type", and the fields of the body.
func (e Event) MarshalJSON() ([]byte, error) { return e.AppendJSON(make([]byte, 0, 256)) }

// AppendJSON appends what MarshalJSON returns. The head is written directly: through reflection it costs more than most bodies.
func (e Event) AppendJSON(b []byte) ([]byte, error) {
	if e.Body == nil {
		return nil, fmt.Errorf("event %d has no body", e.Seq)
	}
	b = strconv.AppendUint(append(b, `{"seq":`...), e.Seq, 10)
	b, err := e.Time.AppendText(append(b, `,"time":"`...))
	if err != nil {
		return nil, fmt.Errorf("event %d: %w", e.Seq, err)
	}
	b = appendField(append(b, '"'), "run", e.Run)
	b = appendField(b, "type", e.Body.Kind())
	b = appendField(b, "step", e.Step)
	b = appendField(b, "host", e.Host)
	text := bytes.NewBuffer(b)
	if err := json.NewEncoder(text).Encode(listed(e.Body)); err != nil {
		return nil, fmt.Errorf("event %s: %w", e.Body.Kind(), err)
	}
	object, joint := bytes.TrimSuffix(text.Bytes(), []byte("\n")), len(b)
	if len(object)-joint <= len("{}") {
		return append(object[:joint], '}'), nil
	}
	object[joint] = ','
	return object, nil
}

// appendField appends a further member of an object, unless its value is empty.
func appendField(b []byte, name, value string) []byte {
	if value == "" {
		return b
	}
	b = append(append(append(b, `,"`...), name...), `":`...)
	for i := range len(value) {
		if c := value[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			escaped, _ := json.Marshal(value) // a string cannot fail
			return append(b, escaped...)
		}
	}
	return append(append(append(b, '"'), value...), '"')
}

// listed writes empty lists as lists, so that readers need not ask for null.
func listed(body Body) Body {
	switch b := body.(type) {
	case RunStarted:
		b.Hosts = some(b.Hosts)
		return b
	case StepStarted:
		b.Hosts = some(b.Hosts)
		return b
	case StepPlanned:
		b.Changes = some(b.Changes)
		return b
	case BlockPlanned:
		b.Order = some(b.Order)
		return b
	case RunDone:
		b.Summary.Steps = some(b.Summary.Steps)
		return b
	default:
		return body
	}
}

func some[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// UnmarshalJSON reads what MarshalJSON wrote. An event of a kind that this version does not know becomes an Other, so
// that a newer journal can still be listed.
func (e *Event) UnmarshalJSON(data []byte) error {
	var h head
	if err := json.Unmarshal(data, &h); err != nil {
		return err
	}
	if h.Type == "" {
		return fmt.Errorf("event %d has no type", h.Seq)
	}
	*e = Event{Seq: h.Seq, Time: h.Time, Run: h.Run, Step: h.Step, Host: h.Host}
	i := slices.IndexFunc(kinds, func(b Body) bool { return b.Kind() == h.Type })
	if i < 0 {
		e.Body = Other{Type: h.Type, Raw: bytes.Clone(data)}
		return nil
	}
	body := reflect.New(reflect.TypeOf(kinds[i]))
	if err := json.Unmarshal(data, body.Interface()); err != nil {
		return fmt.Errorf("event %s: %w", h.Type, err)
	}
	e.Body = migrated(body.Elem().Interface().(Body))
	return nil
}

// Other is an event that this version does not know.
type Other struct {
	Type string
	Raw  json.RawMessage
}

// Kind is the type as it was read.
func (o Other) Kind() string { return o.Type }

// MarshalJSON gives back the fields that were read.
func (o Other) MarshalJSON() ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(o.Raw, &fields); err != nil {
		return nil, err
	}
	for _, k := range []string{"seq", "time", "run", "type", "step", "host"} {
		delete(fields, k)
	}
	return json.Marshal(fields)
}
