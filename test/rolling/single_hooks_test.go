package rolling_test

import (
	"fmt"
	"slices"
	"strings"
)

// hooked puts a command into a hook of the upgrade.
func hooked(point, command string) func(*shape) {
	return func(s *shape) {
		s.more += fmt.Sprintf("hook \"rolling_upgrade\" %q {\n  task \"command\" \"own\" {\n    run     = %q\n    timeout = \"3m\"\n  }\n}\n", point, command)
	}
}

// allows is what a person does about a hook: its commands go by this file.
func allows(m *mix) {
	for _, n := range m.shape.names() {
		m.w.must(n, "touch /root/allowed")
	}
}

// hookFaults are hooks that fail, and hooks that never end, at all points that the upgrade has.
func hookFaults() []single {
	var all []single
	for _, at := range []struct{ point, stands, knows string }{
		{"before_drain", asBefore, ""},
		{"after_drain", putBack, ""},
		{"before_upgrade", putBack, ""},
		{"before_reboot", upgradedOut, emptiedKnown},
		{"after_reboot", upgradedOut, emptiedKnown},
		{"after_release", upgraded, ""},
		{"between_nodes", upgraded, ""},
	} {
		for how, command := range map[string]string{
			"fails":      "test -e /root/allowed",
			"never ends": "until [ -e /root/allowed ]; do sleep 5; done",
		} {
			says := []string{"own: pve1: failed: run ", "pxrun resume"}
			if how == "never ends" {
				says = append(says, "after 3m")
			}
			all = append(all, single{
				name: fmt.Sprintf("the hook %s %s", at.point, how), shape: three(both, hooked(at.point, command)),
				what: mended(strikes(), allows),
				code: partly, says: says, stands: at.stands, knows: at.knows,
			})
		}
	}
	slices.SortFunc(all, func(a, b single) int { return strings.Compare(a.name, b.name) })
	return all
}
