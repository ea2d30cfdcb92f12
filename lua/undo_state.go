package lua

import lua "github.com/yuin/gopher-lua"

// undoState is what one execution of a script knows about its undo functions. The script names such a function with
// undo.define, and registers it with undo.call to revert a change.
//
// The function may run later in another process. That process repeats the script's preamble, which is the code before the
// first access to a host or a server. Anything else that the function needs must be stored in the undo's record.
type undoState struct {
	defined         map[string]*Function // by the name given to undo.define
	preambleEndedBy string               // the name of the call that has ended the preamble; "" until then
	fromPrompt      bool                 // the code was typed at a prompt, so no other process can repeat it
	invocation      *undoInvocation      // set only if Script.Undo has started the script, to run an undo function

	// The variables of the undo functions:

	// recreatable has the values that the preamble creates, such as functions and secrets. Its keys are the name of the undo
	// function, and then a path such as "config.token".
	recreatable map[string]map[string]lua.LValue
	// slotsAtDefinition has each function's variables as they were at undo.define.
	slotsAtDefinition map[string]map[slotKey]*slot
	// tracked has the registered undos whose records are still updated when the script assigns to a variable that they use.
	tracked []*undoCapture
	// updatedIDs has the IDs of the undos whose records such an assignment has changed.
	updatedIDs map[string]bool

	// The other inputs of the records:

	modules           []string          // the modules that require has loaded, in order
	sources           []*textSource     // output that may come from protected files
	private           []privateText     // possible secrets, which are stored only on the controller
	lookups           map[string]lookup // the script's calls of var() and hosts()
	hasLiteralLookups bool              // lookups includes the calls found in the script's source
	clockReadings     []float64         // the times that the preamble has read
	lastReading       float64           // the latest time that the script has read
}

func (u *undoState) isRunningUndo() bool { return u.invocation != nil }

func (u *undoState) isInPreamble() bool { return u.preambleEndedBy == "" }
