package clock

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// Weakness is empty: nothing is lacking here.
const Weakness = ""

var interruptTime = windows.NewLazySystemDLL("kernelbase.dll").NewProc("QueryInterruptTimePrecise")

// Boottime reads the clock, for comparing readings of processes of one machine. The
// interrupt time goes on while the machine sleeps, and no time service adjusts it.
func Boottime() int64 {
	var ticks uint64                                              // of 100 ns
	_, _, _ = interruptTime.Call(uintptr(unsafe.Pointer(&ticks))) // returns nothing
	return int64(ticks) * 100
}
