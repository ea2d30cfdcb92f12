package system

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhomASudoRuleIsFor(t *testing.T) {
	const ben = "/etc/passwd:ben:x:1000:1000::/home/ben:/bin/bash\n/etc/group:ben:x:1000:\n/etc/group:ops:x:5:ben\n"
	for text, want := range map[string]string{
		"\tben\tALL=ALL # for now":                  "ALL=ALL",
		"ann , \"ben\",eve ALL=/bin/a, \\\n /bin/b": "ALL=/bin/a, /bin/b",
		"# old \\\nben ALL=ALL":                     "ALL=ALL",
		"#1000 ALL=ALL":                             "ALL=ALL through #1000",
		"%#5 ALL=ALL":                               "ALL=ALL of the group #5",
		"!ben, ALL ALL=ALL":                         "ALL=ALL through ALL",
		"A ALL=ALL\nUser_Alias A = ann, \\\n ben":   "ALL=ALL through A",
		"User_Alias A = %ops : B = A\nB ALL=ALL":    "ALL=ALL through B",
		"User_Alias A = ALL, !ben\nA ALL=ALL":       "",
		"User_Alias A = B : B = A\nA ALL=ALL":       "",
		"%ops, ! ben ALL=ALL":                       "",
		`%domain\ admins, "%a b",Ben ALL=ALL`:       "ALL=ALL through Ben",
		"User_Alias BEN = ann\nBEN ALL=ALL":         "",
		"#ben ALL=ALL":                              "",
		"Defaults:ann,ben !lecture":                 "",
		"ann ALL=(eve, ben) ALL":                    "",
	} {
		host := parseHolders(ben + "/etc/sudoers:" + strings.ReplaceAll(text, "\n", "\n/etc/sudoers:"))
		assert.Equal(t, want, strings.Join(host.all[0].sudo["/etc/sudoers"], "; "), text)
	}
}
