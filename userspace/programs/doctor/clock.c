/*
 * clock.c - is this host's clock set by others? adjtimex(2) has what the kernel was told.
 */
#include "doctor/checks.h"

#define ERROR_US_MAX 1000000 /* a fifth of what skew.future_ms allows by default */

void doctor_judge_clock(struct doctor *d, int state, const struct timex *t)
{
    if (state < 0) {
        doctor_say(d, DOCTOR_NOTE, "clock",
                   "adjtimex() is not allowed here, so it is not known "
                   "whether the clock is synchronised");
        doctor_mend(d, "timedatectl timesync-status, on the host");
    } else if (state == TIME_ERROR || (t->status & STA_UNSYNC) != 0) {
        doctor_say(d, DOCTOR_DANGER, "clock", "the clock is not synchronised");
        doctor_cost(d, "once it is off by more than skew.future_ms (5 s by default), events with "
                       "the right time are refused; nodes disagree about times");
        doctor_mend(d, "apt install chrony, or timedatectl set-ntp true; in a container or a "
                       "virtual machine also on the host");
    } else if (t->maxerror > ERROR_US_MAX) {
        doctor_say(d, DOCTOR_NOTE, "clock", "the clock may be off by %.1f s",
                   (double)t->maxerror / 1e6);
        doctor_cost(d, "events are refused from 5 s on (skew.future_ms)");
        doctor_mend(d, "chronyc sources, or timedatectl timesync-status, show why");
    } else {
        doctor_say(d, DOCTOR_GOOD, "clock", "the clock is synchronised, to within %.1f ms",
                   (double)t->maxerror / 1e3);
    }
}

void doctor_clock(struct doctor *d)
{
    struct timex t = { .modes = 0 };
    int state = adjtimex(&t);

    doctor_judge_clock(d, state, &t);
}
