package firewall_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/stretchr/testify/assert"
)

func TestAnEditLeavesTheOtherLinesAsTheyAre(t *testing.T) {
	old := "# ask Ann first\n" + strings.Replace(rewritten, "|IN", "# off for now\n|IN", 1) + "# the end\n"
	const first, second = "IN ACCEPT -source dc/office -p tcp -dport 8006 -log nolog\n", "GROUP web -i vmbr0\n"
	for from, to := range map[string]string{
		"one 10.77.6.1":                     "one 10.77.6.2",
		"10.77.5.7/24":                      "10.77.4.0/24",
		"policy_in: DROP":                   "policy_in: REJECT",
		"enable: 1\n":                       "",
		"10.77.7.1\n":                       "10.77.7.1\n10.77.7.2\n",
		"# people":                          "# staff",
		"-dport domain":                     "-dport 54",
		"|IN ACCEPT -p tcp -dport domain\n": "",
		first + second:                      second + first,
		second:                              second + second,
		"\n[RULES]":                         "\n[IPSET more]\n\n10.1.1.1\n\n[RULES]",
	} {
		edited := strings.Replace(old, from, to, 1)
		assert.NotEqual(t, old, edited)
		assert.Equal(t, edited, firewall.Parse(firewall.Cluster, edited).Rewrite(old))
	}
}

func TestNoLineIsKeptWhoseMeaningWouldChange(t *testing.T) {
	const alias = "[ALIASES]\nlan 10.0.0.0/8\n"
	for _, c := range []struct{ old, want, has string }{
		{"[RULES]\nIN ACCEPT -source lan\n", alias + "[RULES]\nIN ACCEPT -source dc/lan\n", "-source dc/lan"},
		{"[RULES]\nIN DROP -log nolog\n" + alias, alias + "[RULES]\nIN ACCEPT -source lan\nIN DROP\n", "-log nolog"},
		{"junk\n[RULES]\nIN\nIN DROP -log nolog", "[RULES]\nIN DROP\nOUT DROP\n", "nolog\nOUT DROP"},
		{"[OPTIONS]\nenable: 0\nenable: 1\n", alias, "lan"},
		{"[OPTIONS]\nenable: 0\n", alias, "enable: 0"},
	} {
		want := firewall.Parse(firewall.Guest, c.want)
		text := want.Rewrite(c.old)
		assert.Equal(t, want.Normal().String(), firewall.Parse(firewall.Guest, text).Normal().String())
		assert.Contains(t, text, c.has)
	}
}
