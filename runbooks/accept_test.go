package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const acceptingSite = `cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
}
`

func TestDiagnosticsOfAcceptBlocks(t *testing.T) {
	const valid = `accept "zfs:pve1:tank" { reason = "ordered" }` + "\n"
	for _, c := range []struct {
		text, want string
		fatal      bool
	}{
		{valid, "", false},
		{`accept "storage:nas" { reason = "asleep" }`, "", false},
		{`accept "ha:vm100" { reason = "known" }`, "", false},
		{`accept "links:pve*:1" { reason = "switch" }`, "", false},
		{valid + valid, "also accepted at", false},
		{`accept "zfs:pv1:tank" { reason = "ordered" }`, `no node "pv1". Did you mean "pve1"?`, false},
		{`accept "link:pve1:1" { reason = "switch" }`, `"links"`, true},
		{`accept "zfs:*" { reason = "ordered" }`, "wildcard", true},
		{`accept "time:pve1" {}`, "reason", true},
		{`accept "time:pve1" { reason = " " }`, "reason\" must explain why", true},
		{"accept \"time:pve1\" {\nreason = \"x\"\nuntil = \"2027-02-30\"\n}", "must be a date", true},
	} {
		_, problems := loadFiles(t, map[string]string{"site.hcl": acceptingSite + c.text}, runbooks.Options{})
		if c.want == "" {
			require.Empty(t, problems, c.text)
			continue
		}
		require.Len(t, problems, 1, c.text)
		require.Contains(t, problems[0].Detail, c.want)
		require.Equal(t, c.fatal, problems.HasErrors(), c.text)
	}
}

func TestTheAcceptBlockOfARemedyLoads(t *testing.T) {
	refused := module.Refusals{module.WithOverride(&module.Refusal{}, permit.Accept("zfs:pve1:tank+2"))}
	text := remedy.Merge(refused, nil, remedy.Invocation{Cluster: "lab"}).Site
	doc, problems := loadFiles(t, map[string]string{"site.hcl": acceptingSite + text}, runbooks.Options{})
	require.Empty(t, problems)
	require.Equal(t, "lab", doc.Acceptances[0].Cluster)
}
