package kinds_test

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// BenchmarkPatching checks 100 containers on three nodes that have nothing to install, and reports the lab's time.
// It compares the built-in runbook with the example script of an earlier release.
func BenchmarkPatching(b *testing.B) {
	script, err := exec.CommandContext(b.Context(), "git", "show", "279f7cddc:examples/everyday/container-updates.lua").Output()
	require.NoError(b, err)
	for name, command := range map[string][]string{"script": {"site"}, "built-in": {"guest_upgrade", "--arg", `tags=["patch"]`}} {
		b.Run(name, func(b *testing.B) {
			s := newSiteWith(b, 10, 3, addContainersWithSystems)
			defer s.close()
			s.write("patch.lua", string(script))
			s.declare(`script = "patch.lua"`)
			began := s.lab.Clock().Elapsed()
			for b.Loop() {
				s.expect(0, append([]string{"apply", "--auto-approve", "-i", s.dir}, command...)...)
			}
			b.ReportMetric((s.lab.Clock().Elapsed()-began).Seconds()/float64(b.N), "lab-s/op")
		})
	}
}

// BenchmarkPatchingWithUpdates upgrades 100 containers, of which ten restart a service. The lab's programs run ten times as fast as
// real ones, and pxrun's own waits do not.
func BenchmarkPatchingWithUpdates(b *testing.B) {
	const unit = `printf '[Service]\nExecStart=/usr/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/shop.service
systemctl daemon-reload && systemctl enable --now shop`
	s := newSiteWith(b, 10, 3, addContainersWithSystems)
	defer s.close()
	s.declare(`task "command" "unused" { run = "true" }`)
	for i := 0; i < 100; i += 10 {
		require.Zero(b, s.lab.Machine(fmt.Sprint("in", i)).Exec(b.Context(), machine.Proc{Argv: []string{"sh", "-c", unit}, Dir: "/"}))
	}
	version := 100
	began := s.lab.Clock().Elapsed()
	for b.Loop() {
		version++
		update := fmt.Sprint("base-files=13.", version)
		for i := range 100 {
			system := fmt.Sprint("in", i)
			require.NoError(b, s.lab.AddUpdates([]string{system}, update))
			if i%10 == 0 {
				_, err := s.lab.AddFault(lab.Fault{Kind: "service-restart", Target: system, Value: "shop", Package: update})
				require.NoError(b, err)
			}
		}
		s.expect(0, "apply", "--auto-approve", "-i", s.dir, "guest_upgrade", "--arg", `tags=["patch"]`)
	}
	b.ReportMetric((s.lab.Clock().Elapsed()-began).Seconds()/float64(b.N), "lab-s/op")
}

func addContainersWithSystems(spec *lab.Spec, formed *lab.Formed) {
	for i := range 100 {
		node, system := fmt.Sprint("pve", 1+i%3), fmt.Sprint("in", i)
		spec.Hosts = append(spec.Hosts, lab.HostSpec{Name: system, Address: fmt.Sprint("192.0.2.", 100+i)})
		formed.Guests[node] = append(formed.Guests[node], guest.Spec{
			ID: 200 + i, Type: "lxc", MemoryMiB: 64, Running: true, Tags: []string{"patch"}, System: system,
			Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}},
		})
	}
}
