/** Makes JSON safe to print on a terminal. */

/** DEL, the C1 controls, and the characters that reorder or break a line. Ranges are faster than Unicode properties. */
const controls = /[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Escapes the control characters that `JSON.stringify` leaves in `json`. The JSON keeps its value. */
export function escapeJsonControls(json: string): string {
  return json.replace(controls, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
