package depends

import "iter"

// Declarer is a target that knows the other tasks of its runbook, also the later ones.
type Declarer interface {
	// Declarations yields the name and the arguments of each task and item whose type of arguments is wanted. An
	// argument that rests on a task which has yet to run has its zero value. A host, if given, selects the tasks that run on it.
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
