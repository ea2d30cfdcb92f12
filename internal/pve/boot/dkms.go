package boot

import (
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/major"
)

const dkmsScript = `if command -v dkms >/dev/null; then dkms status; fi`

// driver is a DKMS module.
type driver struct {
	name    string
	version string   // the newest
	kernels []string // that any version is installed for
}

var dkmsLine = lazy.Compile(`(?m)^([^\s/,]+)/([^\s,]+)(?:, ([^\s,]+), \S+)?: (\S+)(.*)$`)

func parseDrivers(text string) []driver {
	var all []driver
	for _, m := range dkmsLine.FindAllStringSubmatch(text, -1) {
		name, version, kernel, status, remark := m[1], m[2], m[3], m[4], strings.ToLower(m[5])
		i := slices.IndexFunc(all, func(d driver) bool { return d.name == name })
		if i < 0 {
			i, all = len(all), append(all, driver{name: name, version: version})
		}
		if pve.CompareVersions(version, all[i].version) > 0 {
			all[i].version = version
		}
		// dkms says "installed", with a remark, even if the module's file is gone or has been replaced.
		if status == "installed" && !strings.Contains(remark, "missing") && !strings.Contains(remark, "diff") {
			all[i].kernels = append(all[i].kernels, kernel)
		}
	}
	return all
}

func (s State) surveyDrivers() (f findings) {
	for _, d := range s.drivers {
		f.add(major.Decision, "dkms:"+d.name, "the DKMS module "+d.name+" "+d.version+" must build for the new kernel, or the upgrade stops half way",
			"check that this version supports the kernel of Proxmox VE 9, or remove the module")
	}
	if len(s.drivers) > 0 && !s.has("proxmox-default-headers") {
		f.repair("headers", "nothing installs the new kernel's headers, so DKMS would skip its modules", install("proxmox-default-headers"))
	}
	return f
}

// proveDrivers uses other names than surveyDrivers: to expect that a module builds is not to agree to a boot without it.
func (s State) proveDrivers() (f findings) {
	next := s.Next()
	for _, d := range s.drivers {
		if slices.Contains(d.kernels, next) {
			continue
		}
		r := major.Repair{
			Summary: "build " + d.name + " for kernel " + next,
			Script:  shellescape.QuoteCommand([]string{"dkms", "install", "--force", d.name + "/" + d.version, "-k", next}) + " && " + s.rebuildInitramfs(),
		}
		if !slices.Contains(s.system["headers"], next) {
			r.Script, r.Apt = install("proxmox-headers-"+next).Script+" &&\n"+r.Script, true
		}
		f.repair("dkms:"+d.name+":missing", "the DKMS module "+d.name+" is not installed for kernel "+next, r)
	}
	return f
}
