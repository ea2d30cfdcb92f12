package engine

import "slices"

// The tags with a meaning of their own, as in Ansible.
const (
	// tagAlways runs a task whatever --tags selects. Only --skip-tags leaves it out.
	tagAlways = "always"
	// tagNever leaves a task out unless --tags names one of its tags.
	tagNever = "never"
)

// leftOutByTags says why a task with these tags does not run; "" if it does.
func leftOutByTags(tags, wanted, skipped []string) string {
	has := func(tag string) bool { return slices.Contains(tags, tag) }
	switch {
	case slices.ContainsFunc(skipped, has):
		return "excluded by --skip-tags"
	case has(tagAlways) || slices.ContainsFunc(wanted, has):
		return ""
	case has(tagNever):
		return `it has the tag "never"; select one of its tags with --tags to run it`
	case len(wanted) > 0:
		return "excluded by --tags"
	}
	return ""
}
