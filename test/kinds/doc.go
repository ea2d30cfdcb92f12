// Package kinds is the acceptance suite. It runs every kind of object through the command line and the real engine:
// on a lab in simulated time, or with -node on a real test cluster (docs/internals/trials.md). Each module that lists its objects
// must have a script testdata/MODULE.txtar; further scripts are named MODULE-WORDS.txtar.
//
// A script uses the lab's names, and the suite puts in those of a real cluster: the nodes pve1 to pve3 with the addresses
// 192.0.2.11 to 192.0.2.13, and the names in needs_test.go. The lab has two nodes unless the script needs three; a real
// cluster may have more. The stopped VMs 100 and 101 are on pve1. Beside the site lies system.raw, a boot disk: a
// real VM obeys a shutdown only if it has booted from that. The sections are carried out in their order:
//
//	needs        a line for each need of needs_test.go, or "lab: REASON"; a cluster that lacks one skips the script
//	site.hcl     top-level blocks, such as secrets
//	keep         paths outside /etc/pve that are put back on each node of a real cluster
//	node.hcl     the rest of each node's block from here on; ADDRESS and NUMBER stand for the node's own
//	base.hcl     tasks that come first in each later step
//	env          NAME=VALUE lines; the values are secrets, and must appear in no output and no stored file
//	files/NAME   a file beside the site
//	lock         the pmxcfs lock that is held during the first half minute of the next step: file-user_cfg
//	NAME.sh      a script that must succeed on pve1, with sh -e; pve2/NAME.sh runs on pve2
//	foreign.sh   the same, and it changes a declared field: a plan that was saved before is then stale, and the last
//	             step must find the difference and correct it
//	NAME.hcl     a step: tasks that are planned and applied. The second plan, and the plan of an import, must be empty.
//	             A real cluster is imported only in steps that expect something of the import.
//	cleanup.sh   runs last on each node of a real cluster, also after a failure. Guests, volumes, /etc/pve and the kept
//	             paths have been put back by then. The script fails if a node still differs from before.
//
// A script removes an assumption about the cluster if it can, and else names it. Some needs follow from its words: see
// implied. It is also skipped if a guest ID, file, storage, bridge or account that it uses is taken. The storage local
// holds ISO images, templates and backups.
//
// Comment lines of a step hold its expectations, as regular expressions:
//
//	# plan: RE            the plan shows it; without such a line the plan must be empty
//	# refused: RE         the files or the plan are refused with it, and the step ends
//	# fails: RE           apply fails with it, and the step ends
//	# finding: RE         plan, drift and status list it after the step, and no other; "# no finding" for none
//	# import: RE          the import has it
//	# api: PATH RE        pvesh get PATH has it in its JSON, after the step and after a foreign.sh was corrected
//	# api-lacks: PATH RE  it does not
//
// The scripts in testdata/machine run on the lab and on a real kernel. docs/internals/machine.md has their further sections.
package kinds
