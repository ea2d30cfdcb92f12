package labsite

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/checklist"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules/major"
	"github.com/sourcegraph/conc/iter"
)

// copyUpgrade gives the lab's nodes what matters to a major upgrade. It then surveys them as the originals were surveyed, and notes
// every difference.
func (c *copied) copyUpgrade(ctx context.Context, made *lab.Lab) error {
	nodes := slices.DeleteFunc(slices.Clone(c.surveyed), func(n snapshot.Node) bool { return !n.Online || pve.Major(n.Version) != 8 })
	if len(nodes) == 0 {
		return nil
	}
	for _, n := range nodes {
		if n.Upgrade == nil {
			continue
		}
		if err := copyFacts(ctx, made, made.Machine(n.Name), n.Upgrade); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	const surveySpeed = 5 // the reads have time limits of a few seconds, which a busy machine must not run into
	made.SetSpeed(min(made.Spec().Speed, surveySpeed))
	defer made.SetSpeed(made.Spec().Speed)
	differences, err := iter.MapErr(nodes, func(n *snapshot.Node) ([]string, error) {
		if n.Upgrade == nil {
			return []string{"the snapshot has no check results for major_upgrade (take a new snapshot)"}, nil
		}
		return matchFindings(ctx, made.Machine(n.Name), n.Upgrade)
	})
	if err != nil {
		return err
	}
	where := map[string][]string{}
	for i, list := range differences {
		for _, text := range list {
			where[text] = append(where[text], nodes[i].Name)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(where)) {
		c.note("%s: %s", strings.Join(where[text], ", "), text)
	}
	made.ResetWrites()
	return ctx.Err()
}

func copyFacts(ctx context.Context, made *lab.Lab, m *machine.Machine, u *snapshot.Upgrade) (err error) {
	for file, text := range u.Settings {
		err = errors.Join(err, appendOnce(m, file, text))
	}
	for name, version := range u.Packages {
		m.Record(name, func(p *machine.Package) { p.Version = version })
	}
	for _, name := range u.Held {
		m.Hold(name, true)
	}
	for _, file := range u.Patched {
		m.Record("pve-manager", func(p *machine.Package) {
			files := map[string]string{file: ""}
			maps.Copy(files, p.Files)
			p.Files = files
		})
		err = errors.Join(err, appendOnce(m, file, "# modified\n"))
	}
	for id, version := range u.Systemd {
		const beforeSharedLibrary = 230
		made.Guests().SetSystemd(id, cmp.Or(version, beforeSharedLibrary))
	}
	if u.Virtual != "" {
		m.Register("systemd-detect-virt", func(_ context.Context, p *machine.Proc) int {
			if p.Println(u.Virtual); u.Virtual == "none" {
				return 1
			}
			return 0
		})
	}
	if !u.Has("lvm:autoactivation") {
		runOnCopy(ctx, m, "/usr/share/pve-manager/migrations/pve-lvm-disable-autoactivation --assume-yes") // a failure shows as a difference
	}
	return errors.Join(err, copyBootSetup(ctx, made, m.Name(), u))
}

// bootFlaws are the lab's faults that cause findings, by their names.
var bootFlaws = map[string]string{
	"boot:mount": "esp-unmounted", "boot:grub-efi": "grub-wrong-package", "boot:removable": "grub-removable", "boot:systemd-boot": "systemd-boot",
	"network:service": "networking-disabled", "network:frr": "frr-post-up", "boot:disks": "grub-disk-gone", "boot:other-esp": "esp-other",
}

func copyBootSetup(ctx context.Context, made *lab.Lab, node string, u *snapshot.Upgrade) (err error) {
	for _, f := range u.Findings {
		card, isCard := strings.CutPrefix(f.Name, "nic:")
		driver, isDriver := strings.CutPrefix(f.Name, "dkms:")
		switch {
		case isDriver:
			err = errors.Join(err, made.AddDriver(ctx, node, driver, !u.Has("headers")))
		case isCard && !strings.Contains(card, ":"):
			err = errors.Join(err, made.AddBridgePort(node, card))
		case bootFlaws[f.Name] != "" && (f.Kind != snapshot.Decision || f.Name == "boot:other-esp"):
			_, _ = made.AddFault(lab.Fault{Kind: bootFlaws[f.Name], Target: node}) // a failure shows as a difference
		}
	}
	return err
}

// appendOnce adds text to a file that lacks it. Every node has the same excerpts of /etc/pve.
func appendOnce(m *machine.Machine, file, text string) error {
	before, _ := m.FS.ReadFile(file) // a missing file is created
	if bytes.Contains(before, []byte(text)) {
		return nil
	}
	return errors.Join(m.FS.MkdirAll(path.Dir(file), 0o755), m.FS.WriteFile(file, slices.Concat(before, []byte(text)), 0o644))
}

// matchFindings lets the copy's pve8to9 repeat the decisions and blockers whose causes were not copied, and returns the differences that
// remain. Repairs are not repeated, because nothing could make them go away.
func matchFindings(ctx context.Context, m *machine.Machine, original *snapshot.Upgrade) ([]string, error) {
	found := surveyCopy(ctx, m)
	missing := func(name string) bool {
		return !found.Has(name) && !slices.Contains(original.Findings, snapshot.Finding{Kind: snapshot.Repair, Name: name})
	}
	var repeated strings.Builder
	for _, message := range original.Checklist {
		if slices.ContainsFunc(message.Findings, missing) {
			fmt.Fprintf(&repeated, "%s: %s\n", message.Level, message.Text)
		}
	}
	if repeated.Len() > 0 {
		if err := appendOnce(m, checklist.RecordedFile, repeated.String()); err != nil {
			return nil, err
		}
		found = surveyCopy(ctx, m)
	}
	return original.Differences(found), nil
}

func surveyCopy(ctx context.Context, m *machine.Machine) *snapshot.Upgrade {
	results := lists.Map(snapshot.UpgradeCommands(major.Surveys()), func(command transport.Command) transport.Result {
		return transport.Result{Stdout: runOnCopy(ctx, m, command.Script)}
	})
	return snapshot.ParseUpgrade(major.Surveys(), results)
}

func runOnCopy(ctx context.Context, m *machine.Machine, script string) []byte {
	var out bytes.Buffer
	m.Exec(ctx, machine.Proc{Argv: []string{"/bin/sh", "-c", script}, Dir: "/", Stdin: strings.NewReader(""), Stdout: &out, Stderr: io.Discard})
	return out.Bytes()
}
