package depends

import "iter"

// Declarer is a module.Target that can list all tasks of its runbook, including later ones.
type Declarer interface {
	// Declarations yields the name and the arguments of each task and item for which wanted is true. An argument that
	// depends on a task that has not run has its zero value. If host is set, only the tasks on that host are listed.
	Declarations(host string, wanted func(args any) bool) iter.Seq2[string, any]
}

// Declared yields the names and arguments of the tasks of a target's runbook whose arguments are an A.
func Declared[A any](target any) iter.Seq2[string, A] { return DeclaredOn[A](target, "") }

// DeclaredOn is Declared for the tasks that run on a host, with the arguments that they have there.
func DeclaredOn[A any](target any, host string) iter.Seq2[string, A] {
	return func(yield func(string, A) bool) {
		t, ok := target.(Declarer)
		if !ok {
			return
		}
		for name, args := range t.Declarations(host, func(args any) bool { _, is := args.(A); return is }) {
			if a, is := args.(A); is && !yield(name, a) {
				return
			}
		}
	}
}
