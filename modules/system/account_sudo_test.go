package system

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRulesThatMayEndTheSudoOfTheLoginAreRefused(t *testing.T) {
	const full = "ann ALL=" + everything + "\n"
	some := []string{"/usr/sbin/qm"}
	for _, c := range []struct {
		have  string
		rules []sudoRule
		loss  string
	}{
		{full, []sudoRule{{some, "root", true}}, "limit its sudo rule"},
		{"", []sudoRule{{[]string{"ALL"}, "ALL", false}}, "limit its sudo rule"},
		{"", []sudoRule{{[]string{"ALL", "!/bin/sh"}, "root", true}}, "limit its sudo rule"},
		{"", []sudoRule{{some, "root", true}}, ""},
		{full, []sudoRule{{some, "ceph", false}, {[]string{"ALL"}, "root", true}}, ""},
	} {
		a := accountArgs{Name: "ann", SudoRules: c.rules}
		require.Equal(t, c.loss, a.loss(accountState{sudo: textFile{text: c.have, exists: c.have != ""}}), c)
	}
}
