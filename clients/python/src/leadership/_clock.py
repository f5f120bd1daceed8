"""The clock that measures leases."""

import sys
import time

if sys.platform == "linux":

    def now() -> float:
        """Return seconds on a clock that no time daemon slews and that includes suspended time (rule 1)."""
        # A pause between these readings would distort the result, so read again after one.
        while True:
            before = time.clock_gettime(time.CLOCK_BOOTTIME)
            slew = time.clock_gettime(time.CLOCK_MONOTONIC_RAW) - time.clock_gettime(time.CLOCK_MONOTONIC)
            after = time.clock_gettime(time.CLOCK_BOOTTIME)
            if after - before < 0.001:
                return after + slew

elif sys.platform == "darwin":

    def now() -> float:
        """Return seconds on a clock that includes suspended time, unlike time.monotonic (rule 1)."""
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)

else:
    now = time.monotonic
