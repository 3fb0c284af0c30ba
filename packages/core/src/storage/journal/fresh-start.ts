/** Advice for the operator that ends the error message about an unusable data directory. */
export function freshStart(place: string): string {
  return `move ${place} away and start this member with an empty directory while all other members run: it catches up with them before it counts`;
}
