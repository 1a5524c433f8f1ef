export declare const engineSettings: Readonly<Record<string, string>>;
