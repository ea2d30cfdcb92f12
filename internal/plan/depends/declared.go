package depends

import (
	"iter"

	"github.com/pxrun/pxrun/engine/module"
)

// Declared yields the names and arguments of the tasks of a target's runbook whose arguments are an A.
func Declared[A any](t module.Target) iter.Seq2[string, A] { return DeclaredOn[A](t, "") }

// DeclaredOn is Declared for the tasks that run on a host, with the arguments that they have there.
func DeclaredOn[A any](t module.Target, host string) iter.Seq2[string, A] {
	return func(yield func(string, A) bool) {
		for name, args := range t.Tasks().Declarations(host, func(args any) bool { _, is := args.(A); return is }) {
			if a, is := args.(A); is && !yield(name, a) {
				return
			}
		}
	}
}
