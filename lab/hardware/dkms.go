package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

const (
	// nicDriver is the DKMS module that the NICs need, if it is installed.
	nicDriver     = "r8125"
	driverPackage = nicDriver + "-dkms"
	driverVersion = "9.011.00" // of every module
	// driverLimit names the only kernel that the source of nicDriver builds for, if it exists.
	driverLimit = "/usr/src/" + nicDriver + "-" + driverVersion + "/kernel"
	metaHeaders = "proxmox-default-headers"
)

func driverFile(name, kernel string) string {
	return "/lib/modules/" + kernel + "/updates/dkms/" + name + ".ko"
}

func headersFile(kernel string) string { return "/lib/modules/" + kernel + "/build/Makefile" }

// InstallDriver installs a DKMS module, and offers the headers of all kernels that the repositories have. With follows, the headers of
// new kernels are installed along with them.
func (s *Startup) InstallDriver(ctx context.Context, name string, follows bool) error {
	s.mu.Lock()
	s.drivers = append(slices.DeleteFunc(s.drivers, func(d string) bool { return d == name }), name)
	s.mu.Unlock()
	headers := func(kernel, suite string) machine.Package {
		return machine.Package{
			Name: "proxmox-headers-" + kernel, Version: strings.TrimSuffix(kernel, "-pve"), Repo: "pve", Suite: suite, Origin: "Proxmox:stable",
			Files:     map[string]string{headersFile(kernel): ""},
			OnInstall: func(context.Context, *machine.Machine) error { return s.buildAll(kernel) },
		}
	}
	meta := machine.Package{Name: metaHeaders, Version: "1.1.0", Repo: "pve", Origin: "Proxmox:stable"}
	s.m.Offer(meta)
	for _, p := range s.m.Published() {
		if kernel, ok := strings.CutSuffix(strings.TrimPrefix(p.Name, "proxmox-kernel-"), "-pve-signed"); ok && kernel+"-pve" != s.m.Kernel() {
			h := headers(kernel+"-pve", p.Suite)
			s.m.Publish(h, machine.Package{Name: metaHeaders, Version: h.Version, Repo: h.Repo, Suite: h.Suite, Origin: h.Origin, Depends: []string{h.Name}})
		}
	}
	present := headers(s.m.Kernel(), "")
	s.m.Offer(present)
	s.m.Register("/usr/sbin/dkms", s.dkms)
	err := errors.Join(s.m.Install(ctx, s.provide(machine.Package{Name: name + "-dkms"}, driverVersion+"-3", driverVersion+"-4")), s.m.Install(ctx, present))
	if follows {
		err = errors.Join(err, s.m.Install(ctx, meta))
	}
	return err
}

// installedDrivers are the modules whose packages have not been removed.
func (s *Startup) installedDrivers() []string {
	s.mu.Lock()
	names := slices.Clone(s.drivers)
	s.mu.Unlock()
	return slices.DeleteFunc(names, func(name string) bool { return !s.has(name + "-dkms") })
}

func (s *Startup) buildAll(kernel string) (err error) {
	for _, name := range s.installedDrivers() {
		err = errors.Join(err, s.build(name, kernel))
	}
	return err
}

func (s *Startup) build(name, kernel string) error {
	switch limit := s.read(driverLimit); {
	case !s.loader.exists(headersFile(kernel)):
		return fmt.Errorf("the headers of kernel %s cannot be found", kernel)
	case name == nicDriver && limit != "" && limit != kernel:
		return fmt.Errorf("bad return status for module build on kernel %s", kernel)
	}
	return s.write(driverFile(name, kernel), "module\n")
}

func (s *Startup) dkms(_ context.Context, p *machine.Proc) int {
	command, kernel, _ := strings.Cut(strings.Join(p.Args(), " "), " -k ")
	command = strings.Replace(command, " --force", "", 1)
	drivers := s.installedDrivers()
	switch name := strings.TrimSuffix(strings.TrimPrefix(command, "install "), "/"+driverVersion); {
	case command == "status":
		for _, d := range drivers {
			for _, k := range s.loader.kernels() {
				if s.loader.exists(driverFile(d, k)) && (kernel == "" || kernel == k) {
					p.Printf("%s/%s, %s, x86_64: installed\n", d, driverVersion, k)
				}
			}
		}
		return 0
	case command == "autoinstall":
		return exit(p, s.buildAll(cmp.Or(kernel, s.m.Kernel())))
	case slices.Contains(drivers, name):
		return exit(p, s.build(name, cmp.Or(kernel, s.m.Kernel())))
	}
	return p.Fail(2, "not simulated: anything but status, autoinstall and install of an installed module")
}
