package traits

import (
	"errors"
	"reflect"

	"github.com/zclconf/go-cty/cty"
)

// ConditionType is the name of the type Condition in the schema of a module.
const ConditionType = "condition"

// CommandResult is what a condition sees as result.
type CommandResult struct {
	Exit           int
	Stdout, Stderr string
}

// Condition is an argument that is decided after a command has run, such as failed_when.
//
// Other arguments are evaluated before the module runs. This one needs the command's result, so the loader passes it to
// the module as a function, wrapped in a cty capsule.
type Condition struct {
	// Constant is the answer if Evaluate is nil.
	Constant bool
	Evaluate func(CommandResult) (bool, error) `json:"-"`
	// Source is the text of the expression, so that an edit changes the digest of the arguments.
	Source string
	// UsesOutput says that Evaluate needs more than the exit status.
	UsesOutput bool
}

var conditionCapsule = cty.Capsule(ConditionType, reflect.TypeFor[Condition]())

// Value is the condition as an argument of a module.
func (c *Condition) Value() cty.Value { return cty.CapsuleVal(conditionCapsule, c) }

// CtyTypeName is what the type is called in documentation and messages.
func (*Condition) CtyTypeName() string { return ConditionType }

// FromCty reads a boolean, or the result of Value.
func (c *Condition) FromCty(v cty.Value) error {
	switch {
	case v.Type().Equals(cty.Bool):
		*c = Condition{Constant: v.True()}
	case v.Type().Equals(conditionCapsule):
		*c = *v.EncapsulatedValue().(*Condition)
	default:
		return errors.New("the condition must be true or false")
	}
	return nil
}

// Holds decides the condition. A nil condition gives the fallback.
func (c *Condition) Holds(r CommandResult, fallback bool) (bool, error) {
	switch {
	case c == nil:
		return fallback, nil
	case c.Evaluate == nil:
		return c.Constant, nil
	}
	return c.Evaluate(r)
}

// IsFalse reports whether the condition is given, and false for every result.
func (c *Condition) IsFalse() bool { return c != nil && c.Evaluate == nil && !c.Constant }

// ReadsOutput is false for nil.
func (c *Condition) ReadsOutput() bool { return c != nil && c.UsesOutput }
