// Package kindstest runs every kind of object through the command line and the real engine, on a lab of two nodes, pve1
// and pve2, in simulated time. Each module that lists its objects must have a file testdata/MODULE.txtar; further cases
// are named MODULE-WORDS.txtar. Its sections are carried out in their order:
//
//	site.hcl     top-level blocks, such as secrets
//	base.hcl     tasks that come first in each later step
//	env          NAME=VALUE lines; the values are secrets, and must appear in no output and no stored file
//	files/NAME   a file beside the site
//	lock         the pmxcfs lock that is held during the first half minute of the next step: file-user_cfg
//	NAME.sh      a script that must succeed on pve1
//	foreign.sh   the same, and it changes a declared field: a plan that was saved before is then stale, and the last
//	             step must find the difference and correct it
//	NAME.hcl     a step: tasks that are planned and applied. The second plan, and the plan of an import, must be empty.
//
// Comment lines of a step hold its expectations, as regular expressions:
//
//	# plan: RE      the plan shows it; without such a line the plan must be empty
//	# refused: RE   the files or the plan are refused with it, and the step ends
//	# fails: RE     apply fails with it, and the step ends
//	# import: RE    the import has it
package kindstest
