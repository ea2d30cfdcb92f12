package takeback

import (
	"slices"
	"strings"
)

// IsGuestPolicy reports whether an argument of the upgrade says what may happen to guests. The other runbooks that drain
// a node inherit these.
func IsGuestPolicy(argument string) bool {
	return slices.Contains(strings.Fields("policy containers tagged guests reserve overcommit ignore_options on_stall may_stop"), argument)
}

// PolicyNote is the sentence by which a plan says where inherited guest policies come from.
func PolicyNote(source string, arguments []string) string {
	return "Guest policies from " + source + ": " + strings.Join(slices.Sorted(slices.Values(arguments)), ", ") + "."
}
