package ha_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/ha"
	"github.com/stretchr/testify/require"
)

// onLab runs a test in simulated time on the cluster of formed.
func onLab(t *testing.T, release string, test func(t *testing.T, target *labkit.Target, resource, group, rule module.Module)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := ha.All()
		test(t, formed(t, release), labkit.Only(t, all, "ha_resource"), labkit.Only(t, all, "ha_group"), labkit.Only(t, all, "ha_rule"))
	})
}

const pair = "resources = [\"vm:100\", \"vm:101\"]\n"

func TestLabNegativeNodeAffinity(t *testing.T) {
	onLab(t, "9.2.11", func(t *testing.T, target *labkit.Target, resource, group, rule module.Module) {
		const where = "name = \"off\"\nnodes = { pve1 = 0, pve2 = 0 }\nresources = [\"vm:100\"]\n"
		const typed = where + "type = \"node-affinity\"\n"
		target.Converge(resource, pair)
		target.Must("pve1", "ha-manager rules add node-affinity off --resources vm:100 --nodes pve1,pve2 --affinity negative")
		target.Eventually("pve1", "test -e /etc/pve/nodes/pve3/qemu-server/100.conf")
		_, err := target.Plan(group, where)
		require.ErrorContains(t, err, "the task would make the affinity positive")
		_, err = target.Plan(rule, typed)
		require.ErrorContains(t, err, "the task would make the affinity positive")

		require.Empty(t, target.Converge(rule, typed+`affinity = "negative"`))
		require.Len(t, target.Converge(rule, typed+`affinity = "positive"`), 1)
		require.Empty(t, target.Converge(group, where))
		require.Len(t, target.Converge(rule, typed+`affinity = "negative"`), 1)

		target.Fault(lab.Fault{Kind: "version", Target: "pve2", Value: "9.1.8"})
		_, err = target.Plan(rule, typed+"affinity = \"negative\"\nstrict = true")
		require.ErrorContains(t, err, "pve2 has pve-ha-manager 5.2.0, which has no negative node affinity")
	})
}

func TestLabCommentsBeyondASCII(t *testing.T) {
	onLab(t, "8.4.14", func(t *testing.T, target *labkit.Target, resource, group, _ module.Module) {
		for _, comment := range []string{"für die Büros", "Preis in €", "wiki/a%20b", "voilà", "база данных"} {
			require.Len(t, target.Converge(resource, pair+`comment = "`+comment+`"`), 2)
			require.Len(t, target.Converge(group, "nodes = { pve1 = 0 }\ncomment = \""+comment+`"`), 1)
		}
		require.Contains(t, target.Must("pve1", "grep -c 'comment база данных' /etc/pve/ha/resources.cfg"), "2")
	})
}

func TestLabTasksBuildOnEarlierOnes(t *testing.T) {
	onLab(t, "9.1.8", func(t *testing.T, target *labkit.Target, resource, group, rule module.Module) {
		plan := func(m module.Module, src string) []string {
			changes, err := target.Plan(m, src)
			require.NoError(t, err)
			for _, c := range changes {
				target.Earlier = append(target.Earlier, traits.Planned(m.Spec().Name, traits.Of(m).Effects, c))
			}
			return testkit.Summaries(changes)
		}
		const ranked = pair + "name = \"db\"\nnodes = { pve1 = 2, pve2 = 1 }\nrestricted = true\nfailback = false\ncomment = \"x\""
		const apart = pair + "name = \"apart\"\ntype = \"resource-affinity\"\naffinity = \"negative\""
		plan(group, ranked)
		_, err := target.Plan(rule, apart)
		require.ErrorContains(t, err, "several priorities", "it contradicts a rule that is only planned")
		require.Empty(t, plan(group, ranked))

		target.Earlier = nil
		target.Converge(group, ranked)
		plan(group, "name = \"db\"\nnodes = { pve1 = 0, pve2 = 0 }")
		require.Equal(t, []string{"create HA rule apart"}, plan(rule, apart), "it fits after the planned change")
		require.Equal(t, []string{
			"remove vm:100 from HA; it keeps running; it leaves rule db; it leaves rule apart, which then has no effect",
			"remove vm:101 from HA; it keeps running; rule db is removed with it; rule apart is removed with it",
		}, plan(resource, pair+`ensure = "absent"`))
		require.Empty(t, plan(rule, apart+"\nensure = \"absent\""))
		_, err = target.Plan(rule, apart)
		require.ErrorContains(t, err, "not managed by HA")
	})
}

func TestLabResourcesShareOneWait(t *testing.T) {
	onLab(t, "9.1.8", func(t *testing.T, target *labkit.Target, resource, _, _ module.Module) {
		running := func() int { return len(target.Lab.Guests().Where(100)) + len(target.Lab.Guests().Where(101)) }
		target.Converge(resource, pair+`state = "stopped"`)
		require.Zero(t, running())
		changes, err := target.Plan(resource, pair+`state = "started"`)
		require.NoError(t, err)
		require.NoError(t, target.Apply(changes[:1]))
		require.Zero(t, running(), "the first change does not wait")
		require.NoError(t, target.Apply(changes[1:]))
		require.Equal(t, 2, running(), "the last one waits for all")

		target.Must("pve1", "ha-manager crm-command disarm-ha freeze")
		target.Eventually("pve1", "grep -q disarm /etc/pve/ha/manager_status")
		_, err = target.Plan(resource, pair+`state = "stopped"`)
		require.ErrorContains(t, err, "HA is disarmed (freeze)")
	})
}

func TestLabRuleWithARemovedNodeTakesGuests(t *testing.T) {
	onLab(t, "9.1.8", func(t *testing.T, target *labkit.Target, resource, group, _ module.Module) {
		target.Converge(group, "name = \"db\"\nnodes = { pve1 = 0 }\nresources = [\"vm:100\"]")
		target.Must("pve1", "sed -i 's/nodes pve1/&,pve9/' /etc/pve/ha/rules.cfg")
		require.Equal(t, []string{"put vm:101 under HA", "change HA rule db"}, target.Converge(resource, pair+`group = "db"`))
	})
}
