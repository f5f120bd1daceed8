package conform

const canPause = false

// Windows has no signals for process groups. A child of the member exits when its standard input ends.

func pauseGroup(int)  {}
func resumeGroup(int) {}
func killGroup(int)   {}
