package forecast

// Declared are the effects of the modules that have a row.
var Declared = byModule
