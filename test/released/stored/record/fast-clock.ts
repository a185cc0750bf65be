// Preloaded into a server whose wall clock must be an hour ahead.
import { setWallClock } from '../wall-clock.ts';

setWallClock(Date.now() + 3_600_000);
