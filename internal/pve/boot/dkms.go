package boot

import (
	_ "embed"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// dkmsScript also names the modules that are loaded, and those that DKMS does not build for a new kernel by itself.
// The flag O tells a loaded module from the kernel's own of that name.
var dkmsScript = shellfile.Fill(dkmsFile)

//go:embed dkms.sh
var dkmsFile string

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

// unmanagedDrivers warns of loaded modules that come neither with the kernel nor from DKMS.
func (s State) unmanagedDrivers() (f findings) {
	if s.system.has("unmanaged") {
		f.add(major.Note, "drivers", "the new kernel will lack these loaded drivers, which were built without DKMS: "+list(s.system["unmanaged"]),
			"install the drivers with DKMS, or build them again for the new kernel")
	}
	return f
}

func (s State) surveyDrivers() findings {
	f := s.unmanagedDrivers()
	for _, d := range s.drivers {
		f.add(major.Decision, "dkms:"+d.name, "the DKMS module "+d.name+" "+d.version+" must build for the new kernel, or the upgrade stops half way",
			"check that this version supports the kernel of Proxmox VE 9, or remove the module")
	}
	if len(s.drivers) > 0 && !s.has("proxmox-default-headers") {
		f.repair("headers", "the new kernel's headers would not be installed, so DKMS would skip its modules", install("proxmox-default-headers"))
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
		if !s.usesDriver(d) {
			f.add(major.Note, "dkms:"+d.name+":unused", "the DKMS module "+d.name+" is not installed for the running kernel or the next kernel",
				"if you do not need the module: dkms remove --all "+d.name+"/"+d.version)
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

// DriverReads are the reads of MissingDrivers.
func DriverReads() []frame.Read {
	return []frame.Read{script("boot_dkms", dkmsScript), script("boot_system", systemScript)}
}

// MissingDrivers finds the DKMS modules that the running kernel uses and another kernel lacks.
func MissingDrivers(answers frame.Answers, running, other string) ([]major.Finding, error) {
	s, err := parse(answers, DriverReads())
	s.Running = running
	s.Pin = other
	if s.unread.Has("boot_dkms") {
		return []major.Finding{{
			Name: unreadPrefix + "dkms", Kind: major.Decision, Text: "cannot read the DKMS modules of kernel " + other,
			Advice: "fix the errors of dkms status",
		}}, err
	}
	return lists.Filter(s.proveDrivers(), func(f major.Finding) bool { return f.Kind != major.Note }), err
}

// usesDriver reports whether the running kernel has a module. An upgrade of its package removes the files of a module
// that stays loaded, and so does the removal of the kernel.
func (s State) usesDriver(d driver) bool {
	return slices.Contains(d.kernels, s.Running) || slices.Contains(s.system["loaded"], d.name)
}

// bootsNewKernel reports whether the kernel of the next boot is yet to be installed.
func (s State) bootsNewKernel(ahead Ahead) bool {
	newest := ahead.Image == "" || pve.CompareKernels(ahead.Image, s.Next()) > 0
	return ahead.Kernel && newest && !s.PinBlocksNewKernels()
}

// foreseeDrivers finds the modules that DKMS will not build for a new kernel.
func (s State) foreseeDrivers(ahead Ahead) (f findings) {
	ahead.Kernel = ahead.Kernel || ahead.Unsure
	if !s.bootsNewKernel(ahead) {
		return nil
	}
	f = s.unmanagedDrivers()
	headers := s.missingHeaders(ahead)
	for _, d := range lists.Filter(s.drivers, s.usesDriver) {
		name := "dkms:" + d.name + ":missing"
		switch {
		case headers != "":
			f.repair(name, "the new kernel would have no headers, so DKMS cannot build the module "+d.name, install(headers))
		case slices.Contains(s.system["manual"], d.name):
			f.add(major.Decision, name, "the DKMS module "+d.name+" has no AUTOINSTALL, so it would not be built for the new kernel",
				"echo AUTOINSTALL=yes >>/etc/dkms/"+d.name+".conf")
		}
	}
	return f
}

// missingHeaders is the package that would bring the new kernel's headers; "" if they come anyway.
func (s State) missingHeaders(ahead Ahead) string {
	follows := slices.ContainsFunc(slices.Collect(maps.Keys(s.installed)), headersPackage.MatchString)
	switch {
	case ahead.Headers, slices.Contains(s.system["headers"], ahead.Image):
		return ""
	case !follows:
		return "proxmox-default-headers"
	case ahead.Image == "":
		return ""
	}
	return "proxmox-headers-" + series(ahead.Image)
}
