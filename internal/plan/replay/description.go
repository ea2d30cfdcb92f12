package replay

// The journal identifies a script's call only by a digest. To decide whether a resume must repeat the call, this package needs
// to know more: for example, that the call ran a command on pve1, and that the command printed "active".
//
// The Lua interpreter supplies these facts, in the two types of this file, during a dry run: an execution of the script that
// changes nothing, and in which a call may be given another result to see how the script reacts.

// Answer is the result of a read.
type Answer struct {
	// Value is the stored form, and Text the form for people.
	Value, Text    string
	Failed, Secret bool
	// DoNotRecord keeps the answer out of the record that is made when a run stops, as for an unreachable host.
	DoNotRecord bool
	// These are variants of Value with altered strings: "abc" becomes "0" in the first, and "abc1" in the second. A dry run
	// with a variant shows which later calls depend on the text.
	WithOtherText, WithLongerText string
	// SingleString is the answer if it is a single string, and otherwise "".
	SingleString string
	// ChecksumText is the text from which a checksum is made. Only an answer that was just read from the host has it.
	ChecksumText string
}

// The answers for a call that declares a state, such as the content of a file.
const (
	InEffect    = "in effect"
	NotInEffect = "not in effect"
)

// isStateVerdict reports whether an answer only says whether a declared state is in effect, and so has no data from a host.
func isStateVerdict(value string) bool { return value == InEffect || value == NotInEffect }

// Description has the facts about a call that the journal lacks.
type Description struct {
	// Function is the name of the Lua function. Label and Host describe the call in the plan of a resume.
	Function, Label, Host string
	// Machine is the host or guest that the call works on. Reads is what it reads, such as a file, or "" for a change.
	Machine, Reads Subject
	// Arguments are the texts from which the digest of the call is made.
	Arguments []string
	// fileWrite identifies the write of a file by its hosts and path, regardless of the content.
	fileWrite address
	// FirstAnswer is the recorded result.
	FirstAnswer Answer
	// IsCommand is true for a command, and Unchecked if its exit status raises no error. HasOutput means that it printed text.
	IsCommand, Unchecked, HasOutput bool
	// Cached says that the answer comes from a cache, which shows a change only after cacheAge.
	Cached bool
	// Volatile says that the answer contains the time or random numbers.
	Volatile bool
	// ResultIfSuccess is the recorded result with the exit status 0; "" unless the command had another status. For a missing
	// file, it is the result for an empty file. A dry run with it shows whether the bad result stopped the script.
	ResultIfSuccess string
}

func (d Description) writesFile() bool { return d.fileWrite.key != "" }

// fileID is equal for all writes to the same path on the same hosts.
func (d Description) fileID() string { return d.fileWrite.digest() }
