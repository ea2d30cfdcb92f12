package guest

import (
	"slices"
	"strings"
)

// qemuFlagsFile lists the CPU flags that the installed QEMU knows (qemu-server 8.4 to 9.2.6, query_understood_cpu_flags).
const qemuFlagsFile = "/usr/share/kvm/recognized-CPUID-flags-x86_64"

// hostOnlyFlags are flags of /proc/cpuinfo that KVM does not pass on: power and thermal management, tracing, resource control, and
// those that the kernel makes up. They differ between identical processors with firmware settings and kernel versions.
// Source: Linux 6.12, arch/x86/kvm (kvm_set_cpu_caps, vmx_set_cpu_caps, svm_set_cpu_caps), with the names of cpufeatures.h. KVM offers intel_pt
// only with CONFIG_BROKEN, and constant_tsc as invtsc, which a VM must ask for. invpcid_single and ibpb_exit_to_user are shown by other versions.
var hostOnlyFlags = flagSet(`
	acc_power irperf proc_feedback ptsc
	acpi aperfmperf cpb cppc dtherm epb est hfi hw_pstate hwp hwp_act_window hwp_epp hwp_notify hwp_pkg_req ida monitor mwaitx pbe pln pts rapl tm tm2
	amd_lbr_pmc_freeze amd_lbr_v2 amd_ppin bpext brs bts ds_cpl ibs intel_ppin intel_pt pebs perfctr_llc perfctr_nb sdbg
	cat_l2 cat_l3 cdp_l2 cdp_l3 cqm cqm_llc cqm_mbm_local cqm_mbm_total cqm_occup_llc mba rdt_a
	avic dca extapic ht pconfig skinit smca sme smx svm_lock tdx_host_platform tme wdt x2avic xtpr
	amd_dcm nonstop_tsc_s3 tsc_reliable
	art constant_tsc cpuid cpuid_fault extd_apicid ibpb_exit_to_user invpcid_single nonstop_tsc nopl pti rep_good split_lock_detect tsc_known_freq xtopology`)

// renamedFlags are flags of /proc/cpuinfo that QEMU passes on under another name, such as spec-ctrl for ibrs.
var renamedFlags = flagSet("ibrs ibrs_enhanced ibt tsc_deadline_timer user_shstk ept ept_ad vpid tpr_shadow flexpriority dts arch_perfmon")

// flagKey is the same for the kernel's and QEMU's spelling of a flag: sse4_1 and sse4.1, avx512_vnni and avx512vnni.
var flagKey = strings.NewReplacer("_", "", "-", "", ".", "").Replace

func flagSet(text string) map[string]bool {
	set := map[string]bool{}
	for flag := range strings.FieldsSeq(text) {
		set[flagKey(flag)] = true
	}
	return set
}

// passesOn reports whether a VM with the host's CPU can see a flag of the node. Without QEMU's list, an unknown flag counts.
func (n *Node) passesOn(flag string) bool {
	key := flagKey(flag)
	return !hostOnlyFlags[key] && (len(n.qemuFlags) == 0 || n.qemuFlags[key] || renamedFlags[key])
}

// lostFlag is the first flag by name that a VM with the host's CPU would lose by moving; "" if there is none.
func lostFlag(from, to *Node) string {
	lost := ""
	for flag := range from.Flags {
		if !to.Flags[flag] && (lost == "" || flag < lost) && from.passesOn(flag) {
			lost = flag
		}
	}
	return lost
}

// sameDesign reports whether two nodes have processors of one design. Their names may still differ, with clock rate and core count.
func sameDesign(a, b *Node) bool {
	return a.Vendor == b.Vendor && (a.Model == b.Model || a.signature != "" && a.signature == b.signature)
}

// CPULevel lists the flags that a portable CPU type needs; none for another type.
func CPULevel(cpu string) (flags []string) {
	for _, level := range []string{"x86-64-v2", "x86-64-v3", "x86-64-v4"} {
		if flags = append(flags, levels[level]...); cpu == "x86-64-v2-AES" || cpu == level && level != "x86-64-v2" {
			return append(flags, "aes")
		} else if cpu == level {
			return flags
		}
	}
	return nil
}

// CommonCPU is the best portable CPU type that runs on all nodes, given the flags in /proc/cpuinfo of each.
func CommonCPU(nodes ...map[string]bool) string {
	all := func(flags ...string) bool {
		return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(has map[string]bool) bool {
			return slices.ContainsFunc(flags, func(flag string) bool { return !has[flag] })
		})
	}
	switch {
	case !all(levels["x86-64-v2"]...):
		return "kvm64"
	case !all("aes"):
		return "x86-64-v2"
	case !all(levels["x86-64-v3"]...):
		return "x86-64-v2-AES"
	case !all(levels["x86-64-v4"]...):
		return "x86-64-v3"
	}
	return "x86-64-v4"
}
