package cli

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/spf13/pflag"
)

// acceptedNames is the value of --accept.
type acceptedNames []string

func acceptFlag(f *pflag.FlagSet, names *[]string) {
	f.Var((*acceptedNames)(names), "accept", "accept the problem with this `NAME` during this command only; can be repeated")
}

func (n *acceptedNames) String() string { return strings.Join(*n, " ") }

func (*acceptedNames) Type() string { return "stringArray" }

func (n *acceptedNames) Set(name string) error {
	if err := checks.Validate(name); err != nil {
		return err
	}
	*n = lists.AppendNew(*n, name)
	return nil
}
