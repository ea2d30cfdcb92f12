package guest

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// swap is that of every node.
const swap = 8 << 30

// cpuTypes are those of QEMU 10 and Proxmox VE. A number after a colon is how many versions NAME-vN a type has.
const cpuTypes = `host max kvm64 kvm32 qemu64 qemu32 486 pentium pentium2 pentium3 athlon phenom coreduo core2duo Conroe Penryn
	x86-64-v2 x86-64-v2-AES x86-64-v3 x86-64-v4 Nehalem Nehalem-IBRS Westmere Westmere-IBRS SandyBridge SandyBridge-IBRS
	IvyBridge IvyBridge-IBRS Haswell Haswell-IBRS Haswell-noTSX Haswell-noTSX-IBRS Broadwell Broadwell-IBRS Broadwell-noTSX
	Broadwell-noTSX-IBRS Skylake-Client:4 Skylake-Client-IBRS Skylake-Client-noTSX-IBRS Skylake-Server:5 Skylake-Server-IBRS
	Skylake-Server-noTSX-IBRS Cascadelake-Server:5 Cascadelake-Server-noTSX Cooperlake:2 Icelake-Server:7 Icelake-Server-noTSX
	SapphireRapids:3 GraniteRapids:2 SierraForest:2 ClearwaterForest KnightsMill Opteron_G1 Opteron_G2 Opteron_G3 Opteron_G4
	Opteron_G5 EPYC:4 EPYC-IBPB EPYC-Rome:4 EPYC-Milan:2 EPYC-Genoa:1 EPYC-Turin`

func (h *Host) cpuTypes() (names []string) {
	for word := range strings.FieldsSeq(cpuTypes) {
		name, versions, _ := strings.Cut(word, ":")
		names = append(names, name)
		for n := range append(listed(versions), 0)[0] {
			names = append(names, fmt.Sprint(name, "-v", n+1))
		}
	}
	custom, _ := h.m.FS.ReadFile("/etc/pve/virtual-guest/cpu-models.conf") // most clusters have none
	for _, s := range pvetool.ParseSections(string(custom)) {
		names = append(names, "custom-"+s.ID)
	}
	return names
}

func (h *Host) apiCPUTypes(context.Context, pvetool.Request) (any, error) {
	var out []pvetool.Object
	for _, name := range h.cpuTypes() {
		out = append(out, pvetool.Object{"name": name})
	}
	return out, nil
}

func (h *Host) apiMachines(context.Context, pvetool.Request) (any, error) {
	var out []pvetool.Object
	for n := 5 * 3; ; n++ { // QEMU has three releases a year
		version := fmt.Sprintf("%d.%d", n/3, n%3)
		if older(h.qemuVersion(), version) {
			return out, nil
		}
		for _, board := range []string{"i440fx", "q35"} {
			out = append(out, pvetool.Object{"id": "pc-" + board + "-" + version, "type": board, "version": version})
		}
	}
}

// ShowCommand builds the command of a VM with its pending changes, and prints nothing. The last argument is its ID.
func (h *Host) ShowCommand(ctx context.Context, p *machine.Proc) int {
	if h.m.Sleep(ctx, pvetool.PerlStart) != nil {
		return pvetool.ExitKilled
	}
	a := h.byProgram(p)
	id, err := parseID(p.Args()[len(p.Args())-1])
	if err != nil { // an empty config
		return 0
	}
	conf, err := a.load(vm, id)
	if err == nil {
		err = a.provides(vm, id, &Config{Values: conf.merged()}, false)
	}
	if err != nil {
		return pvetool.Die(p, pvetool.ExitDie, "%s", err)
	}
	return 0
}
