package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

const (
	freeChannel = `channel = "no-subscription"`
	allSources  = "grep -r '' /etc/apt | sort"
)

func onNodeOf8(t *testing.T, test func(*testing.T, *labkit.Target)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(t, upgradeLab(t, "8.4.21", func(h *lab.HostSpec) { h.Updates, h.Subscription = nil, "" }))
	})
}

func requireStage(t *testing.T, tgt *labkit.Target, want major.Stage) {
	t.Helper()
	got, err := readParsed(t.Context(), tgt, major.StageProbe, major.ParseStage)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestMajorInstallsWhatWasDownloaded(t *testing.T) {
	onNodeOf8(t, func(t *testing.T, tgt *labkit.Target) {
		judge := func(r transport.Result) ([]major.Finding, error) { return major.Packages.Judge(r.Stdout) }
		findings, err := readParsed(t.Context(), tgt, major.Packages.Command, judge)
		require.NoError(t, err)
		require.Empty(t, findings)
		_, err = tgt.Plan(majorDownload(), "")
		require.ErrorContains(t, err, freeChannel)

		before := tgt.Must("pve1", allSources)
		tgt.Converge(majorDownload(), freeChannel)
		require.Equal(t, before, tgt.Must("pve1", allSources))
		require.Len(t, tgt.Warnings(), 1)
		require.Regexp(t, "without a replacement: python3-distutils$", tgt.Warnings()[0])

		away, err := tgt.Lab.AddFault(lab.Fault{Kind: "apt-away", Target: "pve1"})
		require.NoError(t, err)
		tgt.Converge(majorInstall(), freeChannel)
		require.NoError(t, tgt.Lab.ClearFault(away))
		requireStage(t, tgt, major.Installed)
		tgt.Must("pve1", "grep 'Enabled: false' /etc/apt/sources.list.d/pve-enterprise.sources && apt-get update && ! test -e "+major.StagingDir)

		tgt.Must("pve1", "uname -r >/etc/kernel/proxmox-boot-pin")
		requireStage(t, tgt, major.Installed) // a pin does not replace the reboot
		tgt.Must("pve1", "rm /run/lxcfs.pid") // the only sign of the old boot
		requireStage(t, tgt, major.New)
		tgt.Must("pve1", "mkdir -p /var/lib/pxrun; echo kernels $(uname -r) >"+kernel.StayNote)
		requireStage(t, tgt, major.Installed)
		tgt.Must("pve1", "mv "+kernel.StayNote+" "+kernel.FallbackNote)
		requireStage(t, tgt, major.Installed)
	})
}

func TestMajorSourcesGoBackBeforeTheFirstPackage(t *testing.T) {
	onNodeOf8(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve1", "echo deb http://example.com/agent bookworm main >/etc/apt/sources.list.d/agent.list")
		before := tgt.Must("pve1", allSources)
		var changes []module.Change
		for range 2 { // as after a resume: the first backup must survive
			var err error
			changes, err = tgt.Plan(majorInstall(), freeChannel)
			require.NoError(t, err)
			require.NoError(t, tgt.Apply(changes[:1]))
		}
		requireStage(t, tgt, major.Switched)
		tgt.Must("pve1", "apt-mark hold pve-manager")
		err := tgt.Apply(changes[1:])
		require.ErrorContains(t, err, "pve-manager")
		require.True(t, isUntouched(err))

		undo, unit := changes[0].Undo.Command, detach.Unit("pve1", Job)
		tgt.Must("pve1", `u=`+unit+`; mkdir -p /run/pxrun/$u && cd /run/pxrun/$u && echo "h run0 n" >job && echo upgrade >name && : >out && systemd-run --quiet --unit=$u sleep 100000`)
		requireStage(t, tgt, major.Torn)
		require.ErrorContains(t, members.Do(t.Context(), tgt, "pve1", undo), "still running")
		tgt.Must("pve1", "systemctl stop "+unit)
		for range 2 {
			require.Empty(t, tgt.Must("pve1", undo.Script))
			require.Equal(t, before, tgt.Must("pve1", allSources))
		}
	})
}

func TestMajorTornNodeGoesOn(t *testing.T) {
	for _, phase := range []string{"apt:extract:pve-cluster", "apt:setup:pve-manager"} {
		onNodeOf8(t, func(t *testing.T, tgt *labkit.Target) {
			tgt.Fault(lab.Fault{Kind: "die", Target: "pve1", Phase: phase})
			changes, err := tgt.Plan(majorInstall(), freeChannel)
			require.NoError(t, err)
			err = tgt.Apply(changes)
			require.Error(t, err)
			require.False(t, isUntouched(err), err)
			requireStage(t, tgt, major.Torn)
			require.Contains(t, tgt.Must("pve1", changes[0].Undo.Command.Script), module.UndoCaveat)

			tgt.Must("pve1", "sed -i /global_filter/d /etc/lvm/lvm.conf")
			require.ErrorContains(t, planAndApply(tgt, majorInstall(), freeChannel), `has lost "r|/dev/zd.*|"`)
			requireStage(t, tgt, major.Installed)
			tgt.Must("pve1", "cp "+major.SourcesBackup+"/lvm.conf /etc/lvm/")
			require.Len(t, tgt.Converge(majorInstall(), freeChannel), 1)
		})
	}
}

func TestMajorDownloadNamesTheCause(t *testing.T) {
	for fault, want := range map[string]string{
		"apt-incomplete": "Depends: ",
		"apt-pin":        "pve-manager would be 8.4.21, older than 9",
		"apt-manual":     `allow_removals = ["raid-tool"]`,
		"apt-away":       "Failed to fetch",
		"openssh-old":    "SSH logins fail",
		"esp-full":       "EFI system partition",
	} {
		onNodeOf8(t, func(t *testing.T, tgt *labkit.Target) {
			tgt.Fault(lab.Fault{Kind: fault, Target: "pve1"})
			err := planAndApply(tgt, majorDownload(), freeChannel)
			require.ErrorContains(t, err, want, fault)
			require.True(t, isUntouched(err), fault)
		})
	}
}
