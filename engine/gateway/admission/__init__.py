"""Admission control decides when a scan may start, so that an overloaded node stays responsive.

More scans than threads add no throughput, and take the CPU from commits, logins and heartbeats. `policy.py` chooses
which scans run, and `scheduler.py` makes the others wait. `executor/admission.py` decides which statements are scans.
"""
