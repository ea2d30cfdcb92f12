package legacy

import (
	"regexp"
	"strconv"
	"strings"
)

// A plan that an earlier release has saved is compared with a new plan by the sentences that describe its changes. This
// file lists the phrases that have been reworded since, so that a new wording does not make such a plan stale.

// A phrase is a part of a change's text in a release, and its present wording. Each %s stands for a value.
type phrase struct{ released, present string }

// isKnownRewording reports whether two texts differ only in known phrases. It guesses nothing, so it is
// safe for changes whose text is all that a saved plan has.
func isKnownRewording(text, old string) bool {
	for _, p := range phrases {
		if old == text {
			break
		}
		if hasPhrase(text, p.present) && hasPhrase(old, p.released) && !hasPhrase(old, p.present) {
			old = p.translate(old)
		}
	}
	return old == text
}

func hasPhrase(text, pattern string) bool {
	for part := range strings.SplitSeq(pattern, "%s") {
		_, rest, found := strings.Cut(text, part)
		if !found {
			return false
		}
		text = rest
	}
	return true
}

func (p phrase) translate(old string) string {
	pattern := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(p.released), "%s", "(.*?)"))
	template := p.present
	for i := range pattern.NumSubexp() {
		template = strings.Replace(template, "%s", "${"+strconv.Itoa(i+1)+"}", 1)
	}
	return pattern.ReplaceAllString(old, template)
}

var phrases = []phrase{
	// Up to 83fe4c56.
	{"record on all nodes which guests run", "save the list of running guests on all nodes"},
	{"no guest moves", "no guest migrates"},
	{"Ceph's noout", "Ceph's noout flag"},
	{"whatever the gates and other runs say", "even if gates are closed or other runs are active"},
	{"until somebody switches them on", "for a manual power-on"},
	{"withdraw the order to power off from", "cancel the scheduled power-off of"},
	{
		"that the stop has recorded, and revert its settings",
		"that ran before the cluster stopped, and revert the temporary settings",
	},
	{"Ceph serves all data", "all Ceph data is available"},
	{"verify, and remove the record of the stop of", "verify the cluster start, and remove the shutdown record of"},
	{"allow the rejected ", "unblock "},
	{"tell apt which versions are rejected", "update apt's list of blocked versions"},
	{", since the newer one is rejected", ", because the newer kernel is blocked"},
	{"end pxrun's kernel pin", "remove pxrun's kernel pin"},

	// Up to 7edd0827.
	{"the loss of what ", "the loss of the contents of "},
	{"the end of the present secret of API token ", "the loss of the current secret of API token "},
	{"wait until Ceph has every replica and every monitor again", "wait until all Ceph replicas and monitors are available again"},
	{", if it still has them", ", if the node still has these disks"},
	{" and a person confirms it", " and you confirm the wipe"},
	{"require ", "set require_osd_release to "},
	{"purge osd.%s of %s, %s; only the site brings OSDs back", "purge osd.%s of %s, %s; only the site's tasks can create new OSDs"},
	{"; only the site brings them back", "; only the site's tasks can recreate them"},
	{"give %s the device class %s", "set the device class of %s to %s"},
	{"remove osd.%s from %s, when its data is elsewhere", "remove osd.%s from %s after its data has moved to other OSDs"},
	{
		"remove the custom certificate of %s, and restart pveproxy with the node's own",
		"remove the custom certificate of %s, and restart pveproxy with the default certificate",
	},
	{"stop corosync-qdevice on ", "stop and disable corosync-qdevice on "},
	{"remove all but lrm_status from /etc/pve/nodes/", "remove everything except lrm_status from /etc/pve/nodes/"},
	{", have its host key confirmed, and trust that instead of the old one", ", verify its new host key, and replace the old key"},
	{
		"move the config of %s to %s; its disks are shared, and it is not started",
		"move the config of %s to %s; the guest has shared disks and will not be started",
	},
	{"give up %s with its local disks; its config is kept as %s", "abandon %s with its local disks; its config is kept as %s"},
	{"; only a qdevice task of the site brings it back", "; only a qdevice task of the site can set it up again"},
	{"move guest %s to %s", "migrate guest %s to %s"},
	{"move %s from %s to %s, %s", "migrate %s from %s to %s, %s"},
	{"shut %s down while %s is copied%s", "shut down %s while %s is copied%s"},
	{"wait until the HA manager has moved the guests", "wait until the HA manager has migrated the guests"},
	{" is cut off from the cluster", " is disconnected from the cluster"},
	{" on again (at its controller, ", " on again (through its BMC, "},
	{
		", measure the failover of its HA guests, then restore it",
		", measure the failover of its HA guests, then bring the node back online",
	},
	{
		"switch the power of %s off and on again, and wait until it rejoins the cluster",
		"power-cycle %s, and wait until it rejoins the cluster",
	},
	{"choose %s as the watchdog of %s from its next boot on", "choose %s as the watchdog of %s after the next reboot"},
	{
		"hand %s back to the HA manager as %s: an interrupted shutdown has left it ignored",
		"restore the HA state of %s to %s: an interrupted shutdown left the state set to ignored",
	},
	{", and repair what is safe", ", and apply safe repairs"},
	{"; then check again and repair what that shows", "; then check again and repair any new problems"},
	{"; move the node's name in ", "; update the node's address in "},
	{"; if that has failed, remove what is left and ", "; if that has failed, remove the incomplete guest and "},
	{
		"the half-made guest %s is destroyed if its creation has failed",
		"the incomplete guest %s is destroyed if its creation has failed",
	},
	{
		" is destroyed with its disks and snapshots, and leaves HA, replication and backup jobs",
		" is destroyed with its disks and snapshots, and is removed from HA, replication and backup jobs",
	},
	{"restore %s on %s from its backup of %s (%s)", "restore %s on %s from the backup created at %s (%s)"},
	{"report the data lost and the time taken", "report the data loss and the recovery time"},
	{
		"keep backup jobs, pruning and replication away from the backups on ",
		"prevent backup jobs, pruning and replication from changing the backups on ",
	},
	{"ask whether the originals are off; then ", "ask you to confirm that the original guests are powered off; then "},
	{"finish %s, which stays stopped", "complete the recovery of %s, which stays stopped"},
	{"keep these terms until recover_complete: ", "keep these settings until recover_complete: "},
	{"change the terms of the recovery from %s to %s", "change the settings of the recovery from %s to %s"},
	{"forget the terms of the last recovery", "delete the saved settings of the last recovery"},
	{"keep %s from starting, also at a boot", "keep %s from starting, even when its node boots"},
	{"; its backups stay", "; its backups are kept"},
	{"remove replication job %s and the copy of guest %s on %s", "remove replication job %s and the replica of guest %s on %s"},
	{" is gone", " is removed"},
	{"remove the entry of storage %s (%s); what is on it stays", "remove the entry of storage %s (%s); its data is kept"},
	{", and above it ", ", and its missing parents "},
	{"take back the upgrade", "roll back the upgrade"},
	{"; nothing moves", "; no guest migrates"},
	{" if its update needs that", " if its update requires a drain"},
	{"move %s to %s, %s", "migrate %s to %s, %s"},
	{"bring VMs onto the installed QEMU: ", "switch VMs to the installed QEMU: "},
	{"reject kernel %s, which has failed on %s, and stay on %s", "block kernel %s, which has failed on %s, and stay on %s"},
	{": it is back in service", ": the node is back in service"},

	// In c28e260.
	{"take %s back on %s", "unset %s on %s"},
	{"make a monitor on ", "create a monitor on "},
	{"make CRUSH rule ", "create CRUSH rule "},
	{"make the Ceph cluster on network %s", "create the Ceph cluster on network %s"},
	{
		"finish making the Ceph cluster: write the administrator's key",
		"finish creating the Ceph cluster: write the administrator's key",
	},
	{"make an OSD of %s on %s", "create an OSD from %s on %s"},
	{"WIPE %s on %s and make an OSD of it", "WIPE %s on %s and create an OSD on it"},
	{"make pool ", "create pool "},
	{"finish making cluster %s: start corosync on %s", "finish creating cluster %s: start corosync on %s"},
	{"set the QDevice %s up again", "set up the QDevice %s again"},
	{"take the QDevice %s off while nodes join", "remove the QDevice %s while nodes join"},
	{"forget the note of a QDevice that was taken off", "delete the record of a removed QDevice"},
	{"take the QDevice %s off, since all nodes are online then", "remove the QDevice %s while all nodes are online"},
	{"let root of %s log in to %s by key", "authorize the SSH key of root at %s on %s"},
	{"see the QDevice vote on every node", "verify that the QDevice votes on every node"},
	{"take the QDevice ", "remove the QDevice "},
	{"take %s out of HA group %s", "remove %s from HA group %s"},
	{"take %s out of HA rule %s", "remove %s from HA rule %s"},
	{"take %s out of storage %s", "remove %s from storage %s"},
	{"forget the host keys of %s", "remove the host keys of %s"},
	{") and see it in the cluster", ") and wait until it rejoins the cluster"},
	{
		", measure until its HA guests run elsewhere, bring it back",
		", measure the failover of its HA guests, then bring the node back online",
	},
	{
		"switch the power of %s off and on again, and see it back in the cluster",
		"power-cycle %s, and wait until it rejoins the cluster",
	},
	{", and see it back in the cluster", ", and wait until it rejoins the cluster"},
	{
		"wait until Proxmox VE has made rules of its HA groups, then bring %s into line",
		"wait until Proxmox VE has converted its HA groups to rules, then update %s",
	},
	{"make HA group ", "create HA group "},
	{"change how HA treats ", "change the HA settings of "},
	{"make HA rule ", "create HA rule "},
	{"have chrony ask ", "set chrony's time servers to "},
	{"ask the gate ", "run the check "},
	{"write down what runs on %s, and where it goes", "record the guests of %s and their targets"},
	{"forget what ran on ", "delete the drain record of "},
	{"end the maintenance of ", "disable maintenance mode on "},
	{"see that all guests run that ran before", "check that all previously running guests still run"},
	{"fetch the package lists, and download what is new", "refresh the package lists and download updates"},
	{"start %s on %s: it was moved there, and does not run any more", "start %s on %s: it stopped after its migration"},
	{"bring %s back from %s", "migrate %s back from %s"},
	{"wait for the upgrade that run %s has begun", "wait for the upgrade started by run %s"},
	{"upgrade packages: whatever the repositories offer by then", "upgrade packages: the latest versions available at that time"},
	{"finish what dpkg has begun with dpkg --configure -a (", "complete the interrupted installation with dpkg --configure -a ("},
}
