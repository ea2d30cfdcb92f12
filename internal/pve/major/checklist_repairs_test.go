package major

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The scripts run twice, with the real sh and sed, on files in a temporary directory.
func TestScenarioRepairsEditFilesAndRevert(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs GNU sed")
	}
	for name, c := range map[string]struct {
		repair        ruleJudge
		before, after string
	}{
		"keep some": {convertDefaultRetention, "#maxfiles: N\nmaxfiles: 10\n", "#maxfiles: N\nprune-backups: keep-last=10\n"},
		"keep all":  {convertDefaultRetention, "maxfiles: 0\n", "prune-backups: keep-all=1\n"},
		"both":      {convertDefaultRetention, "maxfiles: 1\nprune-backups: keep-daily=7\n", "prune-backups: keep-daily=7\n"},
		"cron":      {convertCronRetention, "vzdump --maxfiles 0 --all\nvzdump --maxfiles 20\n", "vzdump --prune-backups keep-all=1 --all\nvzdump --prune-backups keep-last=20\n"},
		"sections":  {removeNotificationSections, "filter: a\n\tmode and\n\nsmtp: b\n\tfilter a\n\ngroup: c\n\tendpoint b\n", "smtp: b\n\tfilter a\n\n"},
		"jobs":      {removeJobOptions, "vzdump: a\n\tnotification-policy never\n\tnotification-mode auto\n", "vzdump: a\n\tnotification-mode auto\n"},
		"sysctl":    {moveSysctl, "# note\n ; note\n vm.swappiness=1\n", "# note\n ; note\n"},
		"thin":      {addThinCheckFlag, `thin_check_options = [ "-q" ]`, `thin_check_options = [ "--clear-needs-check-flag", "-q" ]`},
		"thin none": {addThinCheckFlag, `thin_check_options=[]`, `thin_check_options=[ "--clear-needs-check-flag" ]`},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.repair(ruleHit{node: nodeTexts{"vzdump.conf": c.before, "lvm.conf": "/etc/lvm/lvm.conf"}})[0]
			root := t.TempDir()
			file := root + f.Repair.Files[0]
			require.NoError(t, os.MkdirAll(root+"/etc/sysctl.d", 0o700))
			require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
			require.NoError(t, os.WriteFile(file, []byte(c.before), 0o600))
			contentAfter := func(script string) string {
				cmd := exec.CommandContext(t.Context(), "sh", "-e")
				cmd.Stdin = strings.NewReader(strings.NewReplacer("/etc", root+"/etc", "/var/", root+"/var/").Replace(script + "\ncat " + f.Repair.Files[0]))
				out, err := cmd.CombinedOutput()
				require.NoError(t, err, "%s", out)
				return string(out)
			}
			for range 2 {
				require.Equal(t, c.after, contentAfter(KeepOriginals(f.Name, *f.Repair).Script+"\n"+f.Repair.Script))
			}
			require.Equal(t, c.before, contentAfter("sh "+RevertPath(f.Name)))
		})
	}
}

func TestMovedSysctlSettingsJoinThoseThatAreThere(t *testing.T) {
	for _, own := range []string{"vm.swappiness=10", "vm.swappiness=10\n", "# a comment without a line end"} {
		root, f := t.TempDir(), moveSysctl(ruleHit{})[0]
		require.NoError(t, os.MkdirAll(root+"/etc/sysctl.d", 0o700))
		require.NoError(t, os.WriteFile(root+"/etc/sysctl.conf", []byte("# note\nnet.ipv4.ip_forward=1"), 0o600))
		require.NoError(t, os.WriteFile(root+f.Repair.Appends, []byte(own), 0o600))
		contentAfter := func(script string) string {
			cmd := exec.CommandContext(t.Context(), "sh", "-e")
			cmd.Stdin = strings.NewReader(strings.NewReplacer("/etc", root+"/etc", "/var/", root+"/var/").Replace(script + "\ncat " + f.Repair.Appends))
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			return string(out)
		}
		own = strings.TrimSpace(own) + "\n"
		require.Equal(t, own+"net.ipv4.ip_forward=1\n", contentAfter(KeepOriginals(f.Name, *f.Repair).Script+"\n"+f.Repair.Script))
		require.Equal(t, own, contentAfter("sh "+RevertPath(f.Name)))
	}
}

func TestStorageKeepsItsRetention(t *testing.T) {
	for options, want := range map[string]string{
		"maxfiles 3": " --prune-backups keep-last=3", "maxfiles 0": " --prune-backups keep-all=1", "maxfiles 3\n\tprune-backups keep-daily=9": "",
	} {
		found := convertStorageRetention(ruleHit{subject: "nas", node: nodeTexts{"storage.cfg": "nfs: nas\n\t" + options}})
		require.Equal(t, "pvesm set nas --delete maxfiles"+want, found[0].Repair.Script)
	}
}
